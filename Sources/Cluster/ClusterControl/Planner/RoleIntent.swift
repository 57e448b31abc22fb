import ClusterModel
import MeshBase

/// Why this machine is due to change its role.
enum RoleIntent: Hashable, Sendable {
    /// It replaces a server that has gone.
    case succession
    case scaling(to: DatastoreRole)
    case move(to: DatastoreRole, by: NodeID)

    var change: PlannedChange {
        switch self {
        case .succession: .promotion
        case .scaling(let role), .move(let role, _): role == .server ? .promotion : .demotion
        }
    }
}

/// The last request of a server that runs `cluster move`. The server repeats it while the move lasts.
struct RoleRequest: Hashable, Sendable {
    let role: DatastoreRole
    let sender: NodeID
    let expires: BootInstant

    init(_ role: DatastoreRole, from sender: NodeID, at now: BootInstant) {
        self.role = role
        self.sender = sender
        expires = now + ClusterTiming.joinResponseTimeout
    }
}
