import ClusterModel
import MeshBase

/// The leader of the simulated datastore. Partitions have no effect on it.
extension DatastoreSimulator {
    /// The index of the machine that leads the certified cluster.
    package var datastoreLeader: Int? { simulation.datastores.released.last.flatMap(leader)?.index }

    /// Lets the server at `index` win an election.
    package func electDatastoreLeader(_ index: Int) {
        guard case .server(let cluster) = machines[index].disk.datastore,
            let node = machines[index].id
        else { return }
        simulation.datastores.setLeader(node.bytes.prefix64, of: cluster)
    }

    package var rejectsLeaderMoves: Bool {
        get { simulation.datastores.rejectsLeaderMoves }
        set { simulation.datastores.rejectsLeaderMoves = newValue }
    }

    /// The first server that misses the leader wins the election.
    func electLeaderIfLost(_ candidate: SimulatedMachine) {
        guard case .server(let cluster) = candidate.disk.datastore, leader(of: cluster) == nil
        else { return }
        electDatastoreLeader(candidate.index)
    }

    private func leader(of cluster: ClusterIdentity) -> SimulatedMachine? {
        guard let member = simulation.datastores.leader(of: cluster) else { return nil }
        return machines.first { $0.host.isRunning && $0.id?.bytes.prefix64 == member.id }
    }
}
