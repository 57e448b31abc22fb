import CLinux
import Cryptography
import LinuxIO
import NetAddress
import WireGuard

/// A ``ForwardingSnapshot`` compiled for the packet loops. Immutable once published.
final class ForwardingTable: @unchecked Sendable {
    let view: ForwardingView
    let epoch: UInt64
    /// Retains the sessions that the handles in `view` point to.
    let snapshot: ForwardingSnapshot
    /// The slot and generation of each peer in the snapshot.
    let slots: [PeerSlot]
    /// Owns the routes and the filter that `view` points to.
    let routing: CompiledRouting

    /// - Parameter underlay: `nil` if the sockets do not report local addresses.
    init(
        _ snapshot: ForwardingSnapshot, slots: [PeerSlot], routing: CompiledRouting, epoch: UInt64,
        mtu: Int, underlay: UnderlayRoutes? = nil
    ) {
        self.snapshot = snapshot
        self.slots = slots
        self.routing = routing
        self.epoch = epoch
        let ends = { (path: SocketAddress) in underlay?.ends(of: path) ?? clinux_address(path) }
        let capacity = max(routing.slotCount, 1)
        let peers = UnsafeMutablePointer<PeerEntry>.allocate(capacity: capacity)
        peers.initialize(repeating: PeerEntry(), count: capacity)
        var entries: [SessionEntry] = []
        let isRelay = !snapshot.channels.carried.isEmpty
        var slotsByAddress: [SocketAddress: Int32] = [:]
        for (peer, slot) in zip(snapshot.peers, slots) {
            peers[Int(slot.index)] = PeerEntry(
                peer, generation: slot.generation, mtu: mtu, ends: ends)
            if isRelay, let endpoint = peer.endpoint, peer.channel == 0 {
                slotsByAddress[endpoint] = slot.index
            }
            for session in peer.receiving {
                entries.append(SessionEntry(session, of: peer, slot: slot.index))
            }
            if let session = peer.sending {
                entries.append(SessionEntry(session, of: peer, slot: slot.index))
            }
        }
        view = ForwardingView(
            matches: routing.anycast?.pointee.matches ?? routing.routes, routes: routing.routes,
            anycast: routing.anycast, routesWithoutExit: routing.routesWithoutExit,
            standbys: routing.standbys, peers: peers, peerCount: routing.slotCount,
            sessions: SessionTable(entries),
            channels: ChannelTable(snapshot.channels, peersAt: slotsByAddress, ends: ends),
            hasGuests: routing.hasGuests, guestDestinations: routing.guestDestinations,
            access: routing.access, closedService: ClosedService(snapshot.closedService))
    }

    deinit {
        view.peers.deallocate()
        view.sessions.deallocate()
        view.channels.deallocate()
    }
}

/// A peer's index in the per-peer tables. A reused slot gets a new generation, so that events about
/// the previous peer can be recognized.
struct PeerSlot: Hashable, Sendable, BitwiseCopyable {
    var index: Int32
    var generation: UInt64
}

/// Unretained pointers into a ``ForwardingTable``, for a packet loop.
struct ForwardingView: BitwiseCopyable {
    /// The same as ``routes``, except for the prefixes of ``anycast``.
    let matches: RouteTable
    let routes: RouteTable
    let anycast: UnsafeMutablePointer<AnycastTable>?
    /// The routes that guests may use, or `nil` if they may use all of ``routes``.
    let routesWithoutExit: RouteTable?
    let standbys: StandbyTable?
    let peers: UnsafeMutablePointer<PeerEntry>
    let peerCount: Int
    let sessions: SessionTable
    let channels: ChannelTable
    /// Whether this node may have to forward packets between peers.
    let hasGuests: Bool
    let guestDestinations: GuestDestinationTable?
    /// `nil` without an access policy.
    let access: UnsafeMutablePointer<AccessView>?
    let closedService: ClosedService?
}

struct ClosedService: BitwiseCopyable {
    let address: UInt32
    let port: Int

    init?(_ service: SocketAddress?) {
        guard let service, case .v4(let address) = service.ip else { return nil }
        (self.address, port) = (address, Int(service.port))
    }
}

struct PeerEntry: BitwiseCopyable {
    /// 0 marks an empty slot.
    var generation: UInt64 = 0
    var endpoint = clinux_address()
    /// The expected source address of the peer's packets.
    var address = clinux_address()
    var channel: UInt32 = 0
    var hasEndpoint = false
    var endpointSerial: UInt32 = 0
    var hasSession = false
    /// Meaningful only if `hasSession`.
    var session: SessionHandle?
    /// The largest inner packet that is sent unfragmented, including padding.
    var innerLimit = 0
    /// The largest packet of a new TCP connection.
    var tcpLimit = 0
    var reassemblesFragments = false
    var usesSegmentation = true
    var isGuest = false
    var propagatesECN = false
    var isSampled = false

    init() {}

    init(
        _ peer: ForwardingPeer, generation: UInt64, mtu: Int,
        ends: (SocketAddress) -> clinux_address
    ) {
        self.generation = generation
        endpointSerial = peer.endpointSerial
        if let address = peer.endpoint {
            endpoint = ends(address)
            self.address = peer.channel == 0 ? endpoint : clinux_address(peer.address ?? address)
            channel = peer.channel
            hasEndpoint = true
        }
        session = peer.sending?.handle
        hasSession = session != nil
        // Every IPv4 host must accept datagrams of 576 bytes (RFC 1122 section 3.3.3).
        let carried = peer.pathLimit.map { max($0, 548) - SessionHandle.overhead }
        innerLimit = min(carried ?? mtu, mtu)
        // The MTU leaves room for an IPv6 header, but not for the relay header too. Probes do not
        // reveal that the relay's next hop uses IPv6, because the relay fragments them.
        let unpadded = (mtu - RelayHeader.count) & ~15
        tcpLimit = channel == 0 ? innerLimit : min(innerLimit, unpadded)
        reassemblesFragments = peer.reassemblesFragments
        usesSegmentation = peer.usesSegmentation
        isGuest = peer.isGuest
        propagatesECN = peer.propagatesECN
        isSampled = peer.isSampled
    }
}

struct SessionEntry: BitwiseCopyable {
    var localIndex: UInt32 = 0
    var slot: Int32 = RouteTable.none
    /// The session is newer than the peer's sending session, so its first packet is reported.
    var awaitsConfirmation = false
    var session: SessionHandle?

    init() {}

    init(_ session: TransportSession, of peer: ForwardingPeer, slot: Int32) {
        localIndex = session.localIndex
        self.slot = slot
        self.session = session.handle
        let isSending = session === peer.sending
        let isNewer = peer.sending.map { session.createdAt >= $0.createdAt } ?? true
        awaitsConfirmation = !isSending && isNewer && !session.isInitiator
    }
}

/// A hash table of sessions by local index, with open addressing and at most half full. This node
/// chooses the indexes at random, so an attacker cannot cause collisions.
struct SessionTable: BitwiseCopyable {
    let entries: UnsafeMutablePointer<SessionEntry>
    let mask: Int

    init(_ sessions: [SessionEntry]) {
        var capacity = 4
        while capacity < sessions.count * 2 { capacity *= 2 }
        mask = capacity - 1
        entries = .allocate(capacity: capacity)
        entries.initialize(repeating: SessionEntry(), count: capacity)
        for session in sessions {
            var position = SessionTable.hash(session.localIndex) & mask
            while entries[position].session != nil,
                entries[position].localIndex != session.localIndex
            {
                position = (position + 1) & mask
            }
            entries[position] = session
        }
    }

    func deallocate() {
        entries.deallocate()
    }

    /// Returns the session's position, or -1.
    @inline(__always)
    func find(_ localIndex: UInt32) -> Int {
        var position = SessionTable.hash(localIndex) & mask
        while entries[position].session != nil {
            if entries[position].localIndex == localIndex { return position }
            position = (position &+ 1) & mask
        }
        return -1
    }

    @inline(__always)
    private static func hash(_ localIndex: UInt32) -> Int {
        Int(truncatingIfNeeded: (UInt64(localIndex) &* 0x9E37_79B9_7F4A_7C15) >> 40)
    }
}
