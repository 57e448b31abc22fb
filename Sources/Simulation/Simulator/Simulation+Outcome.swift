import ClusterModel
import Ledger
import MeshBase
import MeshNode
import NetAddress
import WireGuard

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
