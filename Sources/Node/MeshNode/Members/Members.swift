import Cryptography
import Membership
import MeshBase
import NetAddress
import WireGuard

/// The part of a node that knows the members, watches who is there, and keeps sessions with them.
///
///     certificates            ->  who is a member, and with which key     Members+Admission
///     messages among members  ->  who is there (SWIM)                     Members+Liveness
///          |
///     whom to look for, and with whom to keep a session                   Members+Search
///          |  paths that Reachability selects
///     handshakes              ->  sessions for the packet threads         Members+Sessions
///          |
///     control frames of all parts, in both directions                     Members+Frames
///     how large and how joined datagrams may be                           Members+PathMTU, +Segmentation
struct Members: Sendable {
    let node: NodeID
    let token: NetworkToken
    let identity: NodeIdentity
    let suites: PacketSuites
    /// This machine's own.
    var certificate: MembershipCertificate
    /// Everybody with a verified certificate, this node excluded.
    var known: [NodeID: Member] = [:]
    var nodesByKey: [StaticPublicKey: NodeID] = [:]
    /// Certificates with the tunnel key of a member that has not proven to have it, oldest first.
    var keyRivals: [MembershipCertificate] = []
    /// What the mesh's root took back.
    var revoked = RevocationList()
    var tunnels: TunnelDevice
    var swim: SwimInstance
    var election = ElectionState()
    var pings: [UInt32: PendingPing] = [:]
    /// When members without a path are searched again.
    var nextSearch: BootInstant
    /// No later than the earliest deadline of the members' path searches.
    var pathMTUDeadline: BootInstant?
    /// The same of their checks whether joined datagrams arrive.
    var segmentationDeadline: BootInstant?
    var isLeaving = false

    /// How often members without a path are searched again: long enough to cost nothing, short
    /// enough to heal a partition before people look.
    static let searchInterval = Duration.seconds(20)
    /// Whoever is there was met by then: the ledger also names machines that were wiped long ago.
    static let meetingTime = searchInterval * 15

    init(_ configuration: NodeConfiguration, restored: RestoredState, at now: BootInstant) {
        node = configuration.identity.node
        token = configuration.token
        identity = configuration.identity
        suites = configuration.suites
        certificate = configuration.certificate
        tunnels = TunnelDevice(
            privateKey: identity.staticKey, lastTimestamp: restored.timestamp)
        swim = SwimInstance(local: node, at: now)
        nextSearch = now + Self.searchInterval
    }

    var deadline: BootInstant? {
        var result = earlier(nextSearch, earlier(tunnels.deadline, swim.deadline))
        result = earlier(result, earlier(pathMTUDeadline, segmentationDeadline))
        return earlier(result, pings.values.map(\.deadline).min())
    }

    /// A member as the log calls it.
    func label(of member: NodeID) -> String {
        known[member]?.record.map { "\($0.hostname) (\(member.short))" } ?? member.short
    }

    func member(ofSession localIndex: UInt32) -> NodeID? {
        tunnels.peer(ofIndex: localIndex).flatMap { nodesByKey[$0] }
    }

    /// Everybody with a session, sorted.
    var connected: [NodeID] { known.keys.sorted().filter { known[$0]?.isConnected == true } }

    /// Whether the root took this machine's own certificate back.
    var isRevoked: Bool { revoked.covers(certificate) }
}

/// What the founding means for sessions.
struct ElectionState: Hashable, Sendable {
    /// Voters need no sessions for it any more.
    var isOver = false
    /// The cluster is proven to exist.
    var isProven = false
    /// This machine could vote and does not yet.
    var isCandidate = false
}
