import Cryptography
import Membership
import MeshBase
import WireGuard

/// The node component that tracks members, their liveness and their sessions.
///
///     certificates -> members and keys    Peering+Admission  MemberTable, TunnelKeys
///     neighbors, and the search for them  Peering+Search     Neighborhood, MemberSearchSchedule
///          |  paths that Reachability selects
///     handshakes -> sessions              Peering+Sessions   TunnelDevice
///          |
///     control frames, pings, path probes  Peering+Frames     PendingPings, the two probers
///     liveness of members and tunnels     Peering+Liveness   SwimInstance, PeerLinks
///
/// The extensions in the middle connect the types on the right, which own the state.
struct Peering: Sendable {
    let node: NodeID
    var known: MemberTable = MemberTable()
    /// The members that have declared themselves ephemeral.
    var ephemeral: Set<NodeID> = []
    var keys: TunnelKeys
    var neighborhood: Neighborhood
    var searches: MemberSearchSchedule
    var relayChoice: HomeRelay = HomeRelay()
    var tunnels: TunnelDevice
    var pings: PendingPings = PendingPings()
    var mtuProber: PathMTUProber
    var segmentationProber: SegmentationProber
    var swim: SwimInstance
    var peerLinks: PeerLinks = PeerLinks()
    var hasUnsavedPeers: Bool = false

    /// Every running member is discovered within this time. The ledger also lists machines that
    /// were wiped long ago.
    static let discoveryTimeout: Duration = MemberSearchSchedule.interval * 15

    init(_ configuration: NodeParameters, restored: RestoredState, at now: BootInstant) {
        let token = configuration.token
        let staticKey = configuration.identity.staticKey
        node = configuration.identity.node
        keys = TunnelKeys(own: staticKey.publicKey, token: token, suites: configuration.suites)
        neighborhood = Neighborhood(node: node, voterLimit: token.policy?.voterLimit)
        searches = MemberSearchSchedule(at: now)
        tunnels = TunnelDevice(privateKey: staticKey, lastTimestamp: restored.timestamp)
        mtuProber = PathMTUProber(mtu: Int(token.mtu))
        segmentationProber = SegmentationProber(mtu: Int(token.mtu))
        swim = SwimInstance(local: node, at: now)
    }

    var deadline: BootInstant? {
        var result = earlier(searches.deadline, earlier(tunnels.deadline, swim.deadline))
        result = earlier(result, earlier(mtuProber.deadline, segmentationProber.deadline))
        return earlier(result, earlier(peerLinks.deadline, pings.deadline))
    }

    var connected: Set<NodeID> { known.connected }
    var isFullMesh: Bool { known.isFullMesh }
    var isSmall: Bool { neighborhood.isSmall(known) }
    var isLeaving: Bool { neighborhood.isLeaving }
    var isMissingPeers: Bool { neighborhood.isMissingPeers(in: known) }
    var metering: Metering { neighborhood.metering }
    var homeRelay: NodeID? { neighborhood.metering.homeRelay }
    var unmeteredHomeRelay: NodeID? { relayChoice.selected }
    var links: MemberLinks { neighborhood.metering.links }
    var load: MeshLoad { MeshLoad(isSmall: isSmall, grace: swim.lag.grace) }

    func wantsSession(with member: NodeID) -> Bool {
        neighborhood.wantsSession(with: member, in: known)
    }

    /// Returns a member's name for log messages.
    func label(of member: NodeID) -> String { known.all.label(of: member) }

    func member(ofSession localIndex: UInt32) -> NodeID? {
        tunnels.peer(ofIndex: localIndex).flatMap { keys.holder(of: $0) }
    }
}

/// How much probing and how much delay the mesh's size and this node's load allow for.
struct MeshLoad: Sendable {
    /// See ``Neighborhood/isSmall(_:)``.
    let isSmall: Bool
    /// The extra time for responses; zero unless this node is overloaded.
    let grace: Duration
}
