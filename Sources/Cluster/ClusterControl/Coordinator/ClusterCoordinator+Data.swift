import ClusterModel
import MeshBase

/// What a machine has of a certified cluster.
package enum ClusterData: Hashable, Sendable {
    case server(ClusterIdentity)
    case agent
    case none
    /// The disk has not been inspected, or the inspection has failed.
    case unknown
}

extension ClusterCoordinator {
    package var data: ClusterData {
        switch lifecycle.stage {
        case .running(let cluster, let role), .restarting(let cluster, let role),
            .paused(let cluster, let role, _):
            role == .server ? .server(cluster) : .agent
        case .leaving(let departure) where departure.role == .server && !departure.isRemoved:
            .server(departure.cluster)
        case .inspecting, .revoked: .unknown
        case .empty, .bootstrapping, .halted, .requesting, .starting, .archivingData, .leaving,
            .retired,
            .alarmed:
            .none
        }
    }

    /// See ``Observation/lastStart``.
    package var lastStart: UInt64? { lifecycle.observed.last?.lastStart }

    /// What the machines have published about their roles, in this cluster or another.
    package var roleFacts: [NodeID: RoleFact] { mesh.roleFacts }
}
