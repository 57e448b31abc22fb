import ClusterPlan
import Consensus
import MeshBase

/// Decides whether this node's cluster is running, when an order arrives that would replace it.
extension Node {
    /// A server that has had a quorum for a shorter time may have booted into a rebuilt mesh, and
    /// got its quorum before it met a member.
    private static let settlingTime: Duration = .seconds(15)

    func clusterActivity(at now: BootInstant) -> ClusterActivity {
        guard cluster.founding.readyCAHash != nil, !holdsOnlyEarlierOrders else { return .stopped }
        let health = cluster.health(at: now, machines, reachability.paths)
        let others = health.machines.filter {
            $0 != id && $1.presence == .here && $1.role == .server
        }
        guard health.machines[id]?.role == .server else {
            if others.values.contains(where: \.isReady) { return .runningElsewhere }
            return others.isEmpty ? .stopped : .uncertain
        }
        let hasSettled =
            cluster.firstQuorumAt.map {
                !configuration.hasClusterData || now - $0 >= Self.settlingTime
            } ?? false
        if hasSettled, cluster.coordinator.isReadyServer, health.hasQuorum { return .running }
        return hasSettled || !others.isEmpty ? .uncertain : .stopped
    }

    /// Whether a member that runs 0.4.0 may have signed the orders. It lists no cluster, but
    /// selects the next generation only if it knows this one.
    private var holdsOnlyEarlierOrders: Bool {
        let next = max(cluster.founding.generation, cluster.leases.generation) &+ 1
        return cluster.founding.unfollowedOrders.allSatisfy { $0.generation <= next }
            && members.values.contains {
                $0.isPresent
                    && (.skipsUnknown ..< .protectsRunningCluster).contains($0.facts.release)
            }
    }
}
