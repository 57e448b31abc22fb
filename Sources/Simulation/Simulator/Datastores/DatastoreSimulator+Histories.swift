import ClusterModel
import MeshBase
import SimulatedEtcd
import MeshNode

/// Gives each history of the fake datastore its own quorum and its own writes.
extension DatastoreSimulator {
    /// Makes probes and membership changes fail while no majority of the servers runs, and lets a
    /// reinstalled server replace its previous member. Partitions have no effect on the majority.
    package func requireDatastoreQuorum() { simulation.datastores.needsQuorum = true }

    /// Whether the cluster that the operator wants has no quorum.
    package var lacksQuorum: Bool {
        simulation.datastores.released.last.map(lacksQuorum(in:)) ?? false
    }

    /// The same for the cluster whose data `machine` has, which a drill or a rebuild makes another.
    func lacksQuorum(on machine: SimulatedMachine) -> Bool {
        switch machine.disk.datastore {
        case .server(let cluster), .agent(let cluster): lacksQuorum(in: cluster)
        case .bootstrapping: false
        case .none, .foreign, .retired: lacksQuorum
        }
    }

    private func lacksQuorum(in cluster: ClusterIdentity) -> Bool {
        guard simulation.datastores.needsQuorum else { return false }
        let running = simulation.included.filter {
            $0.host.isRunning && $0.disk.datastore == .server(cluster)
        }
        .compactMap(\.id)
        .filter { !simulation.datastores.isOutdated($0) && $0 != simulation.datastores.cutOff }.map(
            \.bytes.prefix64)
        return simulation.datastores.clusters[cluster]?.etcd.hasQuorum { running.contains($0.id) }
            != true
    }

    /// Partitions a server from all others until ``heal()``. Unlike other partitions, this one also
    /// applies to its datastore.
    package func cutOff(_ index: Int) {
        simulation.split([index])
        simulation.datastores.cutOff = machines[index].disk.identity.node
    }

    /// The probe of a server that is cut off, or whose history is not the one that the operator wants.
    func probeApart(_ node: NodeID) -> HostReport? {
        guard let members = simulation.datastores.membersOfOtherHistory(of: node) else {
            return simulation.datastores.cutOff == node ? .unobservable(reason: "no quorum") : nil
        }
        return quorum(of: node, among: members) == nil
            ? .unobservable(reason: "no quorum")
            : .observed(Observation(isHealthy: true, members: members, agents: []))
    }

    /// A client writes whenever a probe finds a server healthy.
    func write(after report: HostReport?, on node: NodeID) -> HostReport? {
        guard case .observed(var found) = report, found.isHealthy,
            let servers = quorum(of: node, among: found.members)
        else { return report }
        simulation.datastores.histories.acknowledgeWrite(
            on: servers, isStart: !simulation.datastores[node].isStartRecorded)
        simulation.datastores[node].isStartRecorded = true
        found.lastStart = simulation.datastores.histories.copies[node]?.starts.last?.id
        return .observed(found)
    }

    /// The running members that have the same history as `node`, if they are a majority.
    private func quorum(of node: NodeID, among members: [DatastoreMember]) -> [NodeID]? {
        let (copies, voters) = (
            simulation.datastores.histories.copies, members.filter(\.isStarted).map(\.id)
        )
        guard let history = copies[node]?.history else { return nil }
        let running = machines.filter(\.host.isRunning).compactMap(\.id).filter { other in
            copies[other]?.history == history && voters.contains(other.bytes.prefix64)
                && (other == node || ![node, other].contains(simulation.datastores.cutOff))
        }
        return running.count * 2 > voters.count ? running : nil
    }

    /// The histories on any disk that `known` describes.
    func histories(matching known: KnownCluster) -> Set<SimulatedHistories.History> {
        let copies = simulation.datastores.histories.copies.filter { server, copy in
            copy.history.cluster.generation == known.id.generation
                && copy.history.mark == known.mark
                && simulation.datastores.clusters[copy.history.cluster]?.founder == known.founder
                && known.servers.contains(server)
                && (known.branch == nil || copy.starts.contains { $0.id == known.branch })
        }
        return Set(copies.values.map(\.history))
    }
}
