import MeshBase

/// The kinds of seeded simulation.
package enum WorldKind: String, CaseIterable, Sendable {
    /// ``FoundingWorld``
    case founding
    /// The same, with up to four times as many machines as the policy expects.
    case crowds
    /// ``LeaseWorld``
    case leases
    /// ``Simulation``: complete nodes with real cryptography.
    case nodes
}

/// The result of one simulation.
package struct WorldOutcome: Hashable, Sendable {
    package var seed: UInt64
    /// The first invariant violation.
    package var violation: String?
    package var events: Int
    /// For bootstrap simulations, whether every machine learned of the cluster after the faults
    /// ended.
    package var isDecided = false
    /// For bootstrap simulations, whether all members joined the datastore.
    package var isWhole = false
    /// Set if two groups that could not know of each other each bootstrapped a cluster.
    package var separateFoundings: String?
}

/// Runs one simulation for each seed in a range.
package enum SeedCampaign {
    package static func outcome(of kind: WorldKind, seed: UInt64) -> WorldOutcome {
        switch kind {
        case .founding:
            let world = FoundingWorld(seed: seed)
            world.run()
            return world.outcome
        case .crowds:
            let world = FoundingWorld(course: .crowded(seed), seed: seed)
            world.run()
            return world.outcome
        case .leases:
            var world = LeaseWorld(seed: seed)
            world.run()
            return WorldOutcome(seed: seed, violation: world.violation, events: world.events)
        case .nodes:
            let trial = Trial(.hostile(seed: seed))
            let problem = trial.problems.isEmpty ? nil : trial.problems.joined(separator: "; ")
            return WorldOutcome(seed: seed, violation: problem, events: trial.simulation.steps)
        }
    }

    /// Runs the simulations in `lanes` parallel tasks. The results are sorted by seed.
    package static func run(
        _ seeds: Range<UInt64>, lanes: Int,
        outcome: @escaping @Sendable (UInt64) -> WorldOutcome
    ) async -> [WorldOutcome] {
        let lanes = UInt64(max(lanes, 1))
        return await withTaskGroup(of: [WorldOutcome].self) { group in
            for lane in 0..<lanes {
                group.addTask { seeds.filter { $0 % lanes == lane }.map(outcome) }
            }
            var outcomes: [WorldOutcome] = []
            for await part in group { outcomes += part }
            return outcomes.sorted { $0.seed < $1.seed }
        }
    }
}

extension FoundingWorld {
    package var outcome: WorldOutcome {
        WorldOutcome(
            seed: seed, violation: violation, events: eventCount, isDecided: decidedAt != nil,
            isWhole: isComplete, separateFoundings: checker.separateFoundings)
    }
}
