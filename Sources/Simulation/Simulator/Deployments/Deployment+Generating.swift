import ClusterModel
import MeshBase

/// Swarm testing (Groce et al., ISSTA 2012): a seed first chooses which features exist at all, so
/// that no feature hides the faults of another in every run.
extension Deployment {
    package init(seed: UInt64) {
        var random = SeededGenerator(seed: seed ^ 0x0DD_D1CE)
        let traits = Trait.allCases.filter { $0 != .hub && $0 != .added && random.oneIn(3) }
        let hasBootFaults = random.oneIn(3)
        let options = Option.allCases.filter { $0 != .publicDHT }.filter {
            Option.bootFaults.contains($0) ? hasBootFaults && random.oneIn(2) : random.oneIn(4)
        }
        let kinds = DeploymentEvent.Kind.allCases.filter {
            $0 != .clusterScale && !DeploymentEvent.Kind.ofData.contains($0) && random.oneIn(3)
        }

        self.init(seed: seed, token: .meshOnly, sites: [], machines: [])
        addLayout(&random)
        addCluster(&random)
        for option in options { propose { $0.options.insert(option) } }
        if random.oneIn(4) {
            propose { $0.access = AccessMatrix(bits: random.pick(AccessMatrix.allBits)) }
        }
        for trait in traits {
            // Without an exit node, this is a mistyped name.
            if trait == .usesExit, exitNode == nil, !random.oneIn(6) { continue }
            add(trait, &random)
            if trait == .subnetRouter || trait == .branchRouter { add(.acceptsRoutes, &random) }
            if trait == .exitNode { add(.usesExit, &random) }
        }
        for source in machines.indices.shuffled(using: &random).prefix(8) {
            // Pairs without a hub are the ones that need a relay.
            for _ in 0..<3 where machines[source].pings.map({ machines[$0].has(.hub) }) != false {
                propose { $0.machines[source].pings = random.pick($0.machines.indices) }
            }
        }
        addEvents(of: kinds, &random)
        if random.oneIn(25) {
            propose { for index in $0.machines.indices { $0.machines[index].traits.remove(.hub) } }
        }
        for index in events.indices
        where [.revoke, .withdraw].contains(events[index].kind) && random.oneIn(2) {
            events[index].argument = 1
        }
        if usedSites.count > 1, random.oneIn(3) { removeHubs(&random) }
        for index in events.indices
        where [.abandonedDrill, .serversReturn].contains(events[index].kind) {
            events[index].argument = random.pick(0...DeploymentRun.Drill.all.rawValue)
        }
        if random.oneIn(5) { addScaling(&random) }
        if random.oneIn(3) { addQuorum(&random) }
        switchOffHostnameHolder()
        for kind in DeploymentEvent.Kind.ofData where random.oneIn(kind == .diskImages ? 3 : 8) {
            let event = DeploymentEvent(kind, firstMachine, random.pick(0..<1 << 16))
            let position = random.pick(0...events.count)
            propose { $0.events.insert(event, at: position) }
        }
        varySites(&random)
    }

    private mutating func varySites(_ random: inout SeededGenerator) {
        if options.contains(.publicDHT), random.oneIn(2) {
            for site in usedSites.shuffled(using: &random) where sites[site].nat != .firewall {
                propose { $0.sites[site].nat = .symmetric }
            }
        }
        for feature in SiteFeature.allCases where random.oneIn(3) {
            for site in usedSites where !random.oneIn(3) {
                propose { $0.sites[site].features.insert(feature) }
            }
        }
    }

    /// Cuts the power of a hostname's holder before the operator has renamed its namesake.
    private mutating func switchOffHostnameHolder() {
        guard let position = events.lastIndex(where: { $0.kind == .copyHostname }) else { return }
        let outage = DeploymentEvent(.powerCut, firstMachine, seconds: 40)
        propose {
            $0.events[position].overlaps = true
            $0.events.insert(outage, at: position + 1)
        }
    }

    /// Adds enough machines for another bootstrap to the running cluster, usually at a new site.
    private mutating func addQuorum(_ random: inout SeededGenerator) {
        guard let count = policy?.quorum, count <= 4, let last = machines.last else { return }
        var changed = self
        changed.sites.append(Site(nat: .portRestricted, latency: random.pick(1...50)))
        let site = random.oneIn(4) ? last.site : sites.count
        changed.machines += (1...count).map {
            Machine(last.index + $0, site: site, [.late, .added])
        }
        if site != last.site, usedSites.count == 1 { changed.removeHubs(&random) }
        if changed.isValid { self = changed }
    }

    /// Prefers a position before a fault, which then interrupts the role changes.
    private mutating func addScaling(_ random: inout SeededGenerator) {
        for _ in 0..<random.pick(1...2) {
            let faults = events.indices.filter { !events[$0].kind.isPlanned }
            let position = faults.isEmpty ? events.count : random.pick(faults)
            let event = DeploymentEvent(
                .clusterScale, firstMachine, random.pick([1, 3, 5]),
                seconds: random.pick([1, 6, 8, 12, 30]), overlaps: !random.oneIn(4))
            propose { $0.events.insert(event, at: position) }
        }
    }

    /// Puts every site behind a router, and leaves discovery to the public DHT.
    private mutating func removeHubs(_ random: inout SeededGenerator) {
        var changed = self
        changed.options.subtract([.dht, .wrongClocks])
        changed.options.insert(.publicDHT)
        for index in machines.indices { changed.machines[index].traits.remove(.hub) }
        for index in sites.indices {
            changed.sites[index].blocksUDP = false
            let hasRandomPorts = changed.sites[..<index].contains { $0.nat?.isSymmetric == true }
            if sites[index].nat == nil || hasRandomPorts && sites[index].nat?.isSymmetric == true {
                changed.sites[index].nat = random.pick([.portRestricted, .doubleNAT, .firewall])
            }
        }
        changed.events = []
        guard changed.isValid else { return }
        for event in events { changed.propose { $0.events.append(event) } }
        self = changed
    }

    /// Applies a change if the deployment stays valid.
    private mutating func propose(_ change: (inout Deployment) -> Void) {
        if let changed = changing(change) { self = changed }
    }

    /// Returns `nil` if the change has no effect or makes the deployment invalid.
    func changing(_ change: (inout Deployment) -> Void) -> Deployment? {
        var copy = self
        change(&copy)
        return copy != self && copy.isValid ? copy : nil
    }

    private mutating func addLayout(_ random: inout SeededGenerator) {
        // The cost of a run grows with the square of its size. Connections are lazy from ten.
        let size = random.pick(random.oneIn(14) ? 17...40 : random.oneIn(4) ? 10...16 : 1...9)
        let siteCount = min(size, random.pick([1, 1, 2, 3, 4, 4, 5]))
        let hubs = siteCount == 1 ? random.pick(0...1) : siteCount < 4 || random.oneIn(4) ? 1 : 2
        let (isLossy, blocksUDP) = (random.oneIn(3), random.oneIn(4))
        let nats: [SimulatedNAT?] =
            SimulatedNAT.allCases + [nil, .symmetric, .symmetric, .portRestricted]
        for number in 0..<siteCount {
            sites.append(
                Site(
                    nat: siteCount == 1 ? .portRestricted : number < hubs ? nil : random.pick(nats),
                    latency: random.pick(1...50), loss: isLossy ? random.pick(0...15) : 0,
                    blocksUDP: blocksUDP && number >= max(hubs, 1) && random.oneIn(2)))
        }
        let populated = (siteCount == 1 || random.oneIn(3) ? 0 : hubs)..<siteCount
        machines = (0..<size).map {
            Machine($0, site: $0 < siteCount ? $0 : random.pick(populated), $0 < hubs ? [.hub] : [])
        }
    }

    private mutating func addCluster(_ random: inout SeededGenerator) {
        let (hasServers, hasAgents, hasOutsiders) = (
            random.oneIn(3), random.oneIn(2), random.oneIn(2)
        )
        for (rank, index) in machines.indices.shuffled(using: &random).enumerated() {
            machines[index].role =
                if rank < 3 { hasServers ? .server : .auto } else if hasOutsiders && random.oneIn(2)
                { .none } else { hasServers || hasAgents && random.oneIn(2) ? .agent : .auto }
        }
        if random.oneIn(3) {
            let roles = RolePreference.allCases.filter { _ in random.oneIn(2) } + [.agent]
            for index in machines.indices { machines[index].role = random.pick(roles) }
            machines[random.pick(machines.indices)].role = random.pick([.auto, .server])
        }
        for _ in 0..<2 { propose { $0.token = random.pick(Token.allCases + [.counted]) } }
    }

    private mutating func add(_ trait: Trait, _ random: inout SeededGenerator) {
        for _ in 0..<random.pick(1...2 + machines.count / 4) {
            let index = random.pick(machines.indices)
            propose { $0.machines[index].traits.insert(trait) }
        }
    }

    private mutating func addEvents(
        of kinds: [DeploymentEvent.Kind], _ random: inout SeededGenerator
    ) {
        let count = kinds.isEmpty ? 0 : random.pick(1...5)
        let hasOverlaps = random.oneIn(3)
        for _ in 0..<count * 4 where events.count < count {
            var event = DeploymentEvent(random.pick(kinds), random.pick(machines.indices))
            // Faults at the relays affect the most pairs.
            if random.oneIn(4) { event.machine = random.pick(0...1) }
            if event.kind.hasDuration { event.seconds = random.pick([1, 2, 8, 25, 40]) }
            if event.kind == .accessApply { event.argument = random.pick(AccessMatrix.allBits) }
            if event.kind == .damagedFiles {
                event.argument = random.pick(1..<1 << SimulatedDisk.ReplaceableFile.allCases.count)
            }
            if event.kind == .cut || event.kind == .oneWayCut {
                event.argument = random.oneIn(2) ? random.pick(0...1) : random.pick(sites.indices)
            }
            event.overlaps = hasOverlaps && !event.kind.isPlanned
            propose { $0.events.append(event) }
        }
    }
}

extension SeededGenerator {
    fileprivate mutating func oneIn(_ count: UInt64) -> Bool { next(upperBound: count) == 0 }

    fileprivate mutating func pick<Choices: RandomAccessCollection>(_ choices: Choices)
        -> Choices.Element
    {
        choices[
            choices.index(
                choices.startIndex, offsetBy: Int.random(in: 0..<choices.count, using: &self))]
    }
}
