import ClusterModel
import MeshBase

/// Where this machine is in its datastore's lifecycle.
enum Stage: Hashable, Sendable {
    /// The local disk has not been inspected yet.
    case inspecting
    /// No datastore is on this machine.
    case empty
    /// This node owns the claim, and its datastore is starting or awaiting the certificate.
    case bootstrapping(BootstrapRun)
    /// Uncertified bootstrap data is on disk, and the datastore is stopped.
    case halted(ClusterIdentity)
    case requesting(JoinAttempt)
    /// The host is starting the datastore from the grant.
    case starting(ClusterIdentity, DatastoreRole)
    case restarting(ClusterIdentity, DatastoreRole)
    /// The datastore is stopped on purpose. The host is asked again until the pause has ended.
    case paused(ClusterIdentity, DatastoreRole, PauseKind)
    case running(ClusterIdentity, DatastoreRole)
    case archivingData(generation: UInt32, DiscardGrounds)
    case leaving(LeaveAttempt)
    case retired
    /// The datastore is stopped, and its data stays in place, because a revocation can become void.
    case revoked
    case alarmed(String)

    var isAlarmed: Bool { if case .alarmed = self { true } else { false } }

    var isLeavingPermanently: Bool {
        if case .leaving(let departure) = self { departure.rejoinGrounds == nil } else { false }
    }

    /// The cluster and the role of a machine that has joined, and is not leaving.
    var membership: (cluster: ClusterIdentity, role: DatastoreRole)? {
        switch self {
        case .running(let cluster, let role), .restarting(let cluster, let role),
            .paused(let cluster, let role, _):
            (cluster, role)
        case .inspecting, .empty, .bootstrapping, .halted, .requesting, .starting, .archivingData,
            .leaving, .retired, .alarmed, .revoked:
            nil
        }
    }

    /// The role of the data on this machine, including data that is not part of the cluster yet.
    var role: DatastoreRole? {
        switch self {
        case .bootstrapping, .halted: .server
        case .starting(_, let role): role
        default: joinedRole
        }
    }

    /// This machine's role in the datastore, once it has joined.
    var joinedRole: DatastoreRole? {
        if case .leaving(let departure) = self { departure.role } else { membership?.role }
    }

    var isAddressFixed: Bool {
        switch self {
        case .inspecting, .empty, .retired, .alarmed, .revoked: false
        case .requesting(let attempt): attempt.target != nil
        case .bootstrapping, .halted, .starting, .restarting, .paused, .running, .archivingData,
            .leaving:
            true
        }
    }
}

struct BootstrapRun: Hashable, Sendable {
    var generation: UInt32
    /// The datastore must not run past it without a certificate.
    var deadline: BootInstant
    /// Present once the datastore is healthy.
    var cluster: ClusterIdentity?
    var facts = BootstrapFacts()
}
