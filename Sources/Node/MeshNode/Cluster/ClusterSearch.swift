import Bootstrap
import Ledger
import MeshBase

/// A sign that the mesh has a cluster, although this node has no bootstrap certificate.
package enum ClusterEvidence: UInt8, Hashable, Sendable {
    /// A member has published the beacon in the DHT.
    case beacon = 1
    /// A member has rejected a hello, and reported its cluster.
    case rejection = 2
    /// The token was copied from a machine that knew the cluster.
    case token = 3

    /// In the ledger's `cluster` bucket. The entry outlasts a restart, and informs the other candidates.
    static let key: String = "evidence"

    /// A source that a later release has added is still evidence.
    init?(_ entry: LedgerEntry) {
        guard !entry.isTombstone, let source = entry.value.first else { return nil }
        self = ClusterEvidence(rawValue: source) ?? .beacon
    }

    var text: String {
        switch self {
        case .beacon: "a member has announced it in the DHT"
        case .rejection: "a member has reported it, and has rejected this token"
        case .token: "the token of a new machine was copied from a member"
        }
    }
}

/// Looks for the mesh's cluster before this node takes part in a bootstrap.
///
/// Finding nothing proves nothing, so the search lasts as long as the ways to a member need, and
/// evidence still counts when it arrives later. Evidence never expires: only the cluster's certificate
/// or an operator's order ends the wait.
struct ClusterSearch: Sendable {
    /// Where the node can look at the moment.
    struct Reach: Equatable, Sendable {
        var hasAddress: Bool = false
        /// Whether the node has met a machine that it needs for a quorum.
        var hasPeer: Bool = false
        /// Whether it uses a DHT or configured peers.
        var extendsBeyondLAN: Bool = false
        /// Whether a DHT that can hold the beacon responds.
        var hasDHT: Bool = false
        var hasBeacon: Bool = false
    }

    private(set) var evidence: ClusterEvidence?
    /// When the search ends; `nil` unless it is running.
    private(set) var deadline: BootInstant?
    private var beganAt: BootInstant
    private var dhtRespondedAt: BootInstant?
    private var hadAddress: Bool = false
    private var hadPeer: Bool = false

    /// Covers two multicast DNS queries, and a repeated hello.
    static let onLAN: Duration = .seconds(3)
    /// Covers a DNS lookup, and the first response of a peer or a DHT node.
    static let beyondLAN: Duration = .seconds(8)
    /// Covers several lookups, and hole punching to the machines that the DHT lists.
    static let inDHT: Duration = .seconds(20)

    init(token: NetworkToken, at now: BootInstant) {
        evidence = token.isFromCluster ? .token : nil
        beganAt = now
    }

    /// A rejection takes precedence, because it shows that a member is running.
    mutating func note(_ found: ClusterEvidence) {
        if evidence == nil || found == .rejection { evidence = found }
    }

    /// Returns the result so far.
    mutating func advance(_ reach: Reach, at now: BootInstant) -> PriorCluster {
        // The network may come up long after the node, and then connects the candidates at once.
        if reach.hasAddress && !hadAddress || reach.hasPeer && !hadPeer { beganAt = now }
        hadAddress = hadAddress || reach.hasAddress
        hadPeer = hadPeer || reach.hasPeer
        if reach.hasDHT, dhtRespondedAt == nil { dhtRespondedAt = now }
        let local = beganAt + (reach.extendsBeyondLAN ? Self.beyondLAN : Self.onLAN)
        let end = max(local, dhtRespondedAt.map { $0 + Self.inDHT } ?? local)
        deadline = evidence == nil && now < end ? end : nil
        if evidence != nil { return .found }
        return deadline == nil ? .notFound : .searching
    }

    mutating func stop() { deadline = nil }
}
