import ClusterModel
import Ledger
import MeshBase
import MeshNode
import NetAddress
import WireGuard

/// Checks the safety invariants, which must always hold. I1 to I7 are defined in
/// docs/development/protocols/founding.md.
final class SafetyChecker: SimulationPart {
    unowned let simulation: Simulation

    init(in simulation: Simulation) { self.simulation = simulation }

    func checkEverything() {
        checkFounderAgreement()
        checkDatastores()
        checkAddresses()
        checkDerivedState()
    }

    /// Deriving a node's state again changes nothing. Each call checks one machine and a third of
    /// its derived state, because checking all would slow every simulation.
    private func checkDerivedState() {
        let machine = machines[simulation.steps % machines.count]
        guard let node = machine.node, node.supersededBy == nil else { return }
        if node.drops[Node.unsettledReason] != nil {
            simulation.report("\(machine.name) has derived state that does not settle")
        }
        let third = simulation.steps / machines.count % 3
        for state in DerivedState.allCases
        where state.rawValue % 3 == third && node.isOutdated(state) {
            simulation.report("\(machine.name) has outdated derived state: \(state)")
        }
        let current = ForwardingSample(
            snapshot: machine.snapshots, fullSnapshot: machine.fullSnapshots,
            peers: node.forwarding, relaying: node.relaying,
            internet: node.internetPath, anycastRoutes: node.anycastRoutes)
        if let last = machine.forwardingSample, last.snapshot == current.snapshot, last != current {
            simulation.report("\(machine.name) has changed its forwarding without publishing it")
        }
        if let last = machine.forwardingSample, last.fullSnapshot == current.fullSnapshot,
            !last.isRouted(like: current)
        {
            simulation.report("\(machine.name) has changed its routes, and published only tunnels")
        }
        machine.forwardingSample = current
    }

    /// I1, I5: all nodes that know a founder agree on it.
    private func checkFounderAgreement() {
        var founders: [UInt32: Set<NodeID>] = [:]
        for machine in machines {
            guard let view = machine.withNode({ $0.cluster.bootstrapping.view }) else { continue }
            if let ready = view.ready,
                !simulation.datastores.mayHaveRival(
                    ClusterIdentity(generation: view.generation, caHash: ready.caHash))
            {
                founders[simulation.datastores.era(of: view.generation), default: []].insert(
                    ready.owner)
            }
            if view.hasSplitBrain, simulation.datastores.expectsSplitBrain { continue }
            if let alarm = view.alarm, !simulation.options.expectsAlarm, view.policyRivals.isEmpty {
                simulation.report("\(machine.name) raises an alarm: \(alarm)")
            }
        }
        for rivals in founders.values where rivals.count > 1 {
            simulation.report("nodes disagree on the founder: \(rivals.sorted())")
        }
    }

    /// I2, I3, I7: at most one cluster is certified, and datastores of different bootstraps never
    /// run at once. After an appointment, an earlier cluster runs until its machines learn of it.
    func checkDatastores() {
        for violation in simulation.datastores.violations { simulation.report(violation) }
        let released = simulation.datastores.released
        if released.count > 1 { simulation.report("\(released.count) clusters were bootstrapped") }
        var running: Set<ClusterIdentity> = []
        var uncertified = 0
        for machine in machines where machine.host.isRunning {
            switch machine.disk.datastore {
            case .bootstrapping(let cluster) where simulation.datastores.isSuperseded(cluster),
                .server(let cluster) where simulation.datastores.isSuperseded(cluster),
                .agent(let cluster) where simulation.datastores.isSuperseded(cluster):
                continue
            case .agent(let cluster) where simulation.datastores.unreachable.contains(cluster):
                continue
            case .none, .retired, .foreign:
                simulation.report("\(machine.name) runs a datastore without data")
            case .bootstrapping(let cluster):
                guard machine.clock.local(now) < machine.host.deadline else { continue }
                uncertified += 1
                running.insert(cluster)
            case .server(let cluster), .agent(let cluster):
                running.insert(cluster)
            }
        }
        if uncertified > 1 {
            simulation.report("\(uncertified) uncertified datastores run at once")
        }
        if running.count > 1 {
            simulation.report("datastores of \(running.count) different bootstraps run at once")
        }
        for (_, cluster) in simulation.datastores.clusters {
            guard let policy = simulation.options.policy,
                cluster.members.count > policy.servers + simulation.extraServers
            else {
                continue
            }
            simulation.report("a cluster has \(cluster.members.count) servers")
        }
    }

    /// I2: a host command must be valid at the moment the node issues it.
    func checkHostCommand(_ command: HostCommand, of machine: SimulatedMachine) {
        guard let view = machine.withNode({ $0.cluster.bootstrapping.view }) else { return }
        switch command {
        case .found(_, let generation, let deadline, _):
            if view.claimCertificate == nil || !view.isOwner || view.generation != generation {
                simulation.report("\(machine.name) bootstraps without a certified claim")
            }
            if view.readyCertificate != nil {
                simulation.report("\(machine.name) bootstraps after READY")
            }
            if deadline <= machine.clock.local(now) {
                simulation.report("\(machine.name) bootstraps past its deadline")
            }
        case .release(let cluster):
            if view.ready?.caHash != cluster.caHash {
                simulation.report("\(machine.name) releases an uncertified datastore")
            }
        case .admit(let admission):
            if view.ready?.caHash != admission.cluster.caHash {
                simulation.report("\(machine.name) admits a machine without READY")
            }
        case .inspect, .extendDeadline, .stop, .setAside, .adopt, .makeRequest, .startJoined,
            .startAgent,
            .restartExisting, .probe, .evict, .expel, .retire, .moveLeader, .shareSecret,
            .acceptSecret, .step:
            break
        }
    }

    /// The address in a server's certificates never changes.
    private func checkAddresses() {
        for machine in machines {
            guard case .server(let cluster) = machine.disk.datastore,
                let id = machine.id?.bytes.prefix64,
                let own = simulation.datastores.clusters[cluster]?.members.first(where: {
                    $0.id == id
                })
            else { continue }
            let ipv4 = machine.withNode { $0.ipv4 }
            if own.ipv4 != ipv4 {
                let former = own.ipv4?.description ?? "none"
                let present = ipv4?.description ?? "none"
                simulation.report(
                    "server \(machine.name) changed its address from \(former) to \(present)")
            }
        }
    }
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
