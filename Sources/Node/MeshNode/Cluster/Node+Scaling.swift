import AdminLog
import Bootstrap
import ClusterModel
import MeshBase

/// `cluster scale`. See docs/development/protocols/scaling.md.
extension Cluster {
    mutating func updateServerTarget(_ log: AdminState, _ context: inout StepContext) {
        guard log.serverTarget != coordinator.serverTarget else { return }
        if let count = log.serverTarget?.servers, runsDatastore {
            context.log(.notice, "the owner key has set the number of servers to \(count)")
        }
        stepCoordinator(.serverTarget(log.serverTarget), &context)
    }

    /// The coordinator needs the lease voters only while it scales.
    mutating func reportLeaseVoters(_ context: inout StepContext) {
        guard coordinator.isScaling, runsDatastore, Set(leases.voters) != coordinator.leaseVoters
        else { return }
        stepCoordinator(.leaseVoters(leases.voters), &context)
    }
}

extension AdminState {
    var serverTarget: ServerTarget? {
        serverCount.map { ServerTarget(version: $0.version, servers: $0.count) }
    }
}
