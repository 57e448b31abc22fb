import ClusterModel
import Ledger
import MeshBase
import MeshNode
import NetAddress
import WireGuard

/// The safety invariants, which must always hold. I1 to I7 are defined in
/// docs/development/protocols/founding.md.
extension Simulation {
    /// The invariant violations so far.
    package var safetyViolations: [String] {
        checkEverything()
        return violations
    }

    /// Records a violation once, and adds it to the trace.
    func report(_ violation: String) {
        guard !violations.contains(violation) else { return }
        violations.append(violation)
        tell("VIOLATION: \(violation)")
    }

    func checkEverything() {
        checkFounderAgreement()
        checkDatastores()
        checkAddresses()
        checkDerivedState()
    }

    /// Deriving a node's state again changes nothing. Each call checks one machine and a third of
    /// its derived state, because checking all would slow every simulation.
    private func checkDerivedState() {
        let machine = machines[steps % machines.count]
        guard let node = machine.node, node.supersededBy == nil else { return }
        if node.drops[Node.unsettledReason] != nil {
            report("\(machine.name) has derived state that does not settle")
        }
        let third = steps / machines.count % 3
        for state in DerivedState.allCases
        where state.rawValue % 3 == third && node.isOutdated(state) {
            report("\(machine.name) has outdated derived state: \(state)")
        }
        let current = ForwardingSample(
            snapshot: machine.snapshots, fullSnapshot: machine.fullSnapshots,
            peers: node.forwarding, relaying: node.relaying,
            internet: node.internetPath, anycastRoutes: node.anycastRoutes)
        if let last = machine.forwardingSample, last.snapshot == current.snapshot, last != current {
            report("\(machine.name) has changed its forwarding without publishing it")
        }
        if let last = machine.forwardingSample, last.fullSnapshot == current.fullSnapshot,
            !last.isRouted(like: current)
        {
            report("\(machine.name) has changed its routes, and published only tunnels")
        }
        machine.forwardingSample = current
    }

    /// I1, I5: all nodes that know a founder agree on it.
    private func checkFounderAgreement() {
        var founders: [UInt32: Set<NodeID>] = [:]
        for machine in machines {
            guard let view = machine.withNode({ $0.cluster.bootstrapping.view }) else { continue }
            if let ready = view.ready,
                !datastores.mayHaveRival(
                    ClusterIdentity(generation: view.generation, caHash: ready.caHash))
            {
                founders[datastores.era(of: view.generation), default: []].insert(ready.owner)
            }
            if view.hasSplitBrain, datastores.expectsSplitBrain { continue }
            if let alarm = view.alarm, !options.expectsAlarm, view.policyRivals.isEmpty {
                report("\(machine.name) raises an alarm: \(alarm)")
            }
        }
        for rivals in founders.values where rivals.count > 1 {
            report("nodes disagree on the founder: \(rivals.sorted())")
        }
    }

    /// I2, I3, I7: at most one cluster is certified, and datastores of different bootstraps never
    /// run at once. After an appointment, an earlier cluster runs until its machines learn of it.
    func checkDatastores() {
        for violation in datastores.violations { report(violation) }
        let released = datastores.released
        if released.count > 1 { report("\(released.count) clusters were bootstrapped") }
        var running: Set<ClusterIdentity> = []
        var uncertified = 0
        for machine in machines where machine.host.isRunning {
            switch machine.disk.datastore {
            case .bootstrapping(let cluster) where datastores.isSuperseded(cluster),
                .server(let cluster) where datastores.isSuperseded(cluster),
                .agent(let cluster) where datastores.isSuperseded(cluster):
                continue
            case .agent(let cluster) where datastores.unreachable.contains(cluster):
                continue
            case .none, .retired, .foreign:
                report("\(machine.name) runs a datastore without data")
            case .bootstrapping(let cluster):
                guard machine.clock.local(now) < machine.host.deadline else { continue }
                uncertified += 1
                running.insert(cluster)
            case .server(let cluster), .agent(let cluster):
                running.insert(cluster)
            }
        }
        if uncertified > 1 { report("\(uncertified) uncertified datastores run at once") }
        if running.count > 1 {
            report("datastores of \(running.count) different bootstraps run at once")
        }
        for (_, cluster) in datastores.clusters {
            guard let policy = options.policy, cluster.members.count > policy.servers + extraServers
            else {
                continue
            }
            report("a cluster has \(cluster.members.count) servers")
        }
    }

    /// I2: a host command must be valid at the moment the node issues it.
    func checkHostCommand(_ command: HostCommand, of machine: SimulatedMachine) {
        guard let view = machine.withNode({ $0.cluster.bootstrapping.view }) else { return }
        switch command {
        case .found(_, let generation, let deadline, _):
            if view.claimCertificate == nil || !view.isOwner || view.generation != generation {
                report("\(machine.name) bootstraps without a certified claim")
            }
            if view.readyCertificate != nil { report("\(machine.name) bootstraps after READY") }
            if deadline <= machine.clock.local(now) {
                report("\(machine.name) bootstraps past its deadline")
            }
        case .release(let cluster):
            if view.ready?.caHash != cluster.caHash {
                report("\(machine.name) releases an uncertified datastore")
            }
        case .admit(let admission):
            if view.ready?.caHash != admission.cluster.caHash {
                report("\(machine.name) admits a machine without READY")
            }
        case .inspect, .extendDeadline, .stop, .setAside, .adopt, .makeRequest, .startJoined,
            .startAgent,
            .restartExisting, .probe, .evict, .expel, .retire, .moveLeader, .shareSecret,
            .acceptSecret:
            break
        }
    }

    /// The address in a server's certificates never changes.
    private func checkAddresses() {
        for machine in machines {
            guard case .server(let cluster) = machine.disk.datastore,
                let id = machine.id?.bytes.prefix64,
                let own = datastores.clusters[cluster]?.members.first(where: { $0.id == id })
            else { continue }
            let ipv4 = machine.withNode { $0.ipv4 }
            if own.ipv4 != ipv4 {
                let former = own.ipv4?.description ?? "none"
                let present = ipv4?.description ?? "none"
                report("server \(machine.name) changed its address from \(former) to \(present)")
            }
        }
    }
}

/// The liveness conditions, which must hold after the faults end.
extension Simulation {
    var included: [SimulatedMachine] { machines.filter { !$0.isExcluded } }

    /// The liveness conditions that are not met yet.
    package var outstandingProblems: [String] {
        var result: [String] = []
        if !included.allSatisfy(\.isUp) { result.append("machines are down") }
        if !isFullyConnected { result.append("some nodes are not connected") }
        if !ledgersAgree { result.append("ledgers differ") }
        result += addressProblems
        result += writeProblems
        if let policy = options.policy, policy.foundsFromTokenAlone, !needsOperator {
            let (servers, agents) = clusterMembers
            let wanted = min(policy.servers, included.count - options.agents)
            if servers != wanted || servers + agents != included.count {
                result.append("\(servers) servers and \(agents) agents, not \(wanted) servers")
            }
        }
        return result
    }

    /// Whether a disk that the bootstrap or a datastore member depended on was lost, so that an
    /// operator must intervene.
    private var needsOperator: Bool {
        lostClaim || !lostIdentities.isDisjoint(with: datastores.known)
    }

    /// Whether every running node holds the same ledger.
    package var ledgersAgree: Bool {
        let digests = included.compactMap { $0.withNode { $0.records.ledger.digest } }
        return digests.count == included.count && Set(digests).count == 1
    }

    /// Whether every running node knows all others and has the sessions that it wants.
    package var isFullyConnected: Bool {
        let present = Set(included.compactMap(\.id))
        return included.allSatisfy { machine in
            guard let node = machine.node else { return false }
            let own = node.configuration.identity.node
            guard node.members.count >= present.count - 1,
                present.allSatisfy({ $0 == own || node.members[$0] != nil })
            else { return false }
            return node.wantedSessions.intersection(present).allSatisfy { other in
                guard let member = node.members[other] else { return false }
                return member.isConnected && member.state == .alive
            }
        }
    }

    /// Checks that addresses are unique and that all nodes agree on them.
    private var addressProblems: [String] {
        var owners: [IPAddress: Int] = [:]
        for machine in included {
            guard let node = machine.node else { continue }
            guard let own = node.ipv4 else { return ["\(machine.name) has no IPv4 address"] }
            if let other = owners.updateValue(machine.index, forKey: own) {
                return ["n\(other) and \(machine.name) both have \(own)"]
            }
            let id = node.configuration.identity.node
            for other in included where other.index != machine.index {
                let known = other.withNode { $0.members[id]?.ipv4 }
                if known != own {
                    let text = known?.description ?? "nothing"
                    return ["\(other.name) lists \(text) for \(machine.name), which has \(own)"]
                }
            }
        }
        return []
    }

    /// Checks that every acknowledged write can be read on every machine.
    private var writeProblems: [String] {
        for author in included {
            guard let owner = author.id else { continue }
            for (key, value) in author.written.sorted(by: { $0.key < $1.key }) {
                for machine in included {
                    let held = machine.node?.ledgerEntries(bucket: "users")
                        .first { $0.owner == owner && $0.key == key }
                    if held?.value != value {
                        return [
                            "\(machine.name) lacks the value that \(author.name) wrote to \(key)"
                        ]
                    }
                }
            }
        }
        return []
    }

    /// The number of nodes that are currently in a certified cluster.
    package var clusterMembers: (servers: Int, agents: Int) {
        var servers = 0
        var agents = 0
        for machine in included where machine.host.isRunning {
            guard let view = status(of: machine.index)?.cluster,
                view.phase == .ready || view.phase == .joined
            else { continue }
            if view.role == .server { servers += 1 } else { agents += 1 }
        }
        return (servers, agents)
    }

    // MARK: - For tests

    /// Returns the last lines of the trace, for a failing test.
    package func traceTail(_ count: Int = 60) -> String {
        trace.suffix(count).joined(separator: "\n")
    }

    /// One node's status, `nil` while it is down.
    package func status(of index: Int) -> NodeStatus? {
        let time = machines[index].clock.local(now)
        return machines[index].withNode { $0.status(at: time) }
    }

    /// Returns the machine's bootstrap logs, one for each run of its node.
    package func bootstrapLogs(of index: Int) -> [String] { machines[index].bootstrapLogs }

    /// `nil` while the machine is down.
    package func nodeID(of index: Int) -> NodeID? { machines[index].id }

    /// The node of a machine, `nil` while it is down.
    package func node(of index: Int) -> Node? { machines[index].node }

    /// Returns the state that the machine would restore from disk if it started now.
    package func storedState(of index: Int) -> RestoredState {
        let machine = machines[index]
        return machine.disk.restored(
            machine.token.adminLogConfiguration(owner: machine.settings.owner))
    }

    /// Returns the current time on the machine's clocks.
    package func clock(of index: Int) -> Now { machines[index].clock.now(now) }

    /// What every machine has sent so far.
    package var traffic: [SimulatedTraffic] { machines.map(\.traffic) }

    /// The bytes that have crossed a site's router, in both directions.
    package func uplinkBytes(ofSite site: Int) -> Int {
        machines.filter { $0.site == site }.reduce(0) { $0 + $1.traffic.uplinkBytes }
    }

    /// The number of timer wakeups of each machine.
    package var wakes: [Int] { machines.map(\.allWakes) }

    /// Returns the number of ping replies that the machine received.
    package func pongs(of index: Int) -> Int { machines[index].pongs.count }
}

/// What a node would pass to its packet threads.
struct ForwardingSample: Equatable {
    let snapshot: Int
    let fullSnapshot: Int
    let peers: [ForwardingPeer]
    let relaying: ForwardingChannels
    let internet: InternetPath
    let anycastRoutes: [AnycastRoute]

    func isRouted(like other: ForwardingSample) -> Bool {
        peers.elementsEqual(other.peers) { $0.isRouted(like: $1) }
    }
}
