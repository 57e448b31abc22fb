import ClusterPlan
import Consensus
import MeshBase
import MeshNode

/// A dead end for which the product has no remedy yet. A run that reaches one ends there.
package enum KnownFailure: String, Sendable {
    /// No machine has the cluster's data, and only a server can restore a snapshot.
    case allServersLost
    /// Leases, and therefore upgrades and moves, need a majority of the lease voters.
    case leaseVotersLost
}

extension DeploymentRun {
    /// Returns the dead end only if its cause is present and the failure is its consequence.
    func knownFailure(explaining failure: DeploymentFailure) -> KnownFailure? {
        switch failure.invariant {
        case .cluster where areAllServersLost: .allServersLost
        case .leases where areLeaseVotersLost: .leaseVotersLost
        default: nil
        }
    }

    var areAllServersLost: Bool {
        let machines = model.present.map { simulation.machines[$0.index] }
        let hasData = machines.contains {
            switch $0.disk.datastore {
            case .founding, .server: true
            case .none, .agent, .retired, .foreign: false
            }
        }
        guard !hasData else { return false }
        return !simulation.datastores.released.isEmpty
            || machines.contains { $0.withNode { $0.cluster.founding.readyCAHash } != nil }
    }

    private var areLeaseVotersLost: Bool {
        let voters = servers.first.flatMap(simulation.status)?.leaseVoters ?? []
        return !voters.isEmpty && voters.count { index(of: $0) != nil } * 2 <= voters.count
    }
}
