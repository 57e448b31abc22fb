import ClusterModel

extension Deployment {
    /// Returns a deployment from which nothing more can be removed while `fails` holds.
    package func shrunk(while fails: (Deployment) -> Bool) -> Deployment {
        var smallest = self
        var former: Deployment
        repeat {
            former = smallest
            for change in former.simplifications {
                if let candidate = smallest.changing(change), fails(candidate) {
                    smallest = candidate
                }
            }
        } while smallest != former
        return smallest
    }

    /// The changes that save the most time come first.
    private var simplifications: [(inout Deployment) -> Void] {
        var changes: [(inout Deployment) -> Void] = []
        for event in events.reversed() { changes.append { $0.events.removeAll { $0 == event } } }
        changes.append { $0.token = .meshOnly }
        for size in [8, 3, 1] {
            for start in stride(from: 1, to: machines.count, by: size).reversed() {
                let removed = Set(machines[start...].prefix(size).map(\.index))
                changes.append { $0.remove(removed) }
            }
        }
        changes.append { $0.access = nil }
        for option in Option.allCases { changes.append { $0.options.remove(option) } }
        for machine in machines {
            changes.append { $0.change(machine) { $0.pings = nil } }
            for trait in Trait.allCases where machine.has(trait) {
                changes.append { $0.change(machine) { $0.traits.remove(trait) } }
            }
        }
        for site in usedSites {
            changes.append { $0.sites[site].loss = 0 }
            changes.append { $0.sites[site].blocksUDP = false }
            for feature in SiteFeature.allCases {
                changes.append { $0.sites[site].features.remove(feature) }
            }
        }
        return changes
    }

    private mutating func remove(_ removed: Set<Int>) {
        machines.removeAll { removed.contains($0.index) }
        for position in machines.indices
        where machines[position].pings.map(removed.contains) == true {
            machines[position].pings = nil
        }
    }

    mutating func change(_ machine: Machine, _ change: (inout Machine) -> Void) {
        guard let position = machines.firstIndex(where: { $0.index == machine.index }) else {
            return
        }
        change(&machines[position])
    }
}

extension DeploymentRun {
    /// Returns the run of the smallest deployment that violates the same invariant, if any.
    package func shrunk() -> DeploymentRun {
        guard let invariant = failure?.invariant else { return self }
        let smallest = deployment.shrunk {
            DeploymentRun($0, through: stage).failure?.invariant == invariant
        }
        return DeploymentRun(smallest) { $0.tracesPaths = true }
    }
}
