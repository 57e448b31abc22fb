import AccessPolicy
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
    private let sessions: [TransportSession]
    /// Retains what `view.access` points to.
    private let filter: (compiled: PacketFilter, flows: UDPFlowMemory)?
    /// Retains what `view.anycast` points to.
    private let pins: PinnedFlowMemory?

    /// - Parameters:
    ///   - slots: The slot and generation of each peer in the snapshot.
    ///   - slotCount: Greater than the highest slot index.
    ///   - underlay: `nil` if the sockets do not report local addresses.
    ///   - flows: Evaluated only if the snapshot has a filter.
    ///   - pins: Evaluated only if the snapshot has anycast routes.
    init(
        _ snapshot: ForwardingSnapshot, slots: [PeerSlot], slotCount: Int, epoch: UInt64,
        mtu: Int, underlay: UnderlayRoutes? = nil, flows: @autoclosure () -> UDPFlowMemory,
        pins: @autoclosure () -> PinnedFlowMemory
    ) {
        self.epoch = epoch
        let ends = { (path: SocketAddress) in underlay?.ends(of: path) ?? clinux_address(path) }
        filter = snapshot.filter.map { ($0, flows()) }
        let access = filter.map { compiled, flows in
            PacketMemory.prefaulted(
                1, of: AccessView(classifier: compiled.classifier, flows: flows.table))
        }
        let peers = UnsafeMutablePointer<PeerEntry>.allocate(capacity: max(slotCount, 1))
        peers.initialize(repeating: PeerEntry(), count: max(slotCount, 1))
        var routes: [(IPPrefix, Int32)] = []
        var exits: [(IPPrefix, Int32)] = []
        var standbys: [(IPPrefix, Int32)] = []
        var guests: [([IPPrefix], Int32)] = []
        var entries: [SessionEntry] = []
        var retained: [TransportSession] = []
        let isRelay = !snapshot.channels.carried.isEmpty
        var slotsByAddress: [SocketAddress: Int32] = [:]
        for (peer, slot) in zip(snapshot.peers, slots) {
            peers[Int(slot.index)] = PeerEntry(
                peer, generation: slot.generation, mtu: mtu, ends: ends)
            if isRelay, let endpoint = peer.endpoint, peer.channel == 0 {
                slotsByAddress[endpoint] = slot.index
            }
            routes += peer.prefixes.map { ($0, slot.index) }
            exits += peer.exitPrefixes.map { ($0, slot.index) }
            standbys += peer.standbyPrefixes.map { ($0, slot.index) }
            if peer.isGuest { guests.append((peer.guestDestinations, slot.index)) }
            let all = peer.receiving + (peer.sending.map { [$0] } ?? [])
            retained += all
            entries += all.map { SessionEntry($0, of: peer, slot: slot.index) }
        }
        sessions = retained
        let hasGuests = !guests.isEmpty
        // Of two equal prefixes the later one wins, so subnet routes take precedence over exit
        // routes.
        let all = exits + routes
        let memory = snapshot.anycastRoutes.isEmpty ? nil : pins()
        self.pins = memory
        let anycast = memory.map { AnycastTable(snapshot, slots: slots, ordinary: all, memory: $0) }
        let ordinary = RouteTable(all)
        view = ForwardingView(
            matches: anycast?.matches ?? ordinary, routes: ordinary,
            anycast: anycast.map { PacketMemory.prefaulted(1, of: $0) },
            routesWithoutExit: hasGuests && !exits.isEmpty ? RouteTable(routes) : nil,
            standbys: StandbyTable(standbys, routed: routes.map(\.0), slotCount: slotCount),
            peers: peers, peerCount: slotCount, sessions: SessionTable(entries),
            channels: ChannelTable(snapshot.channels, peersAt: slotsByAddress, ends: ends),
            hasGuests: hasGuests,
            guestDestinations: GuestDestinationTable(guests, slotCount: slotCount), access: access)
    }

    deinit {
        view.routes.deallocate()
        view.anycast?.pointee.deallocate()
        view.anycast?.deallocate()
        view.routesWithoutExit?.deallocate()
        view.standbys?.deallocate()
        view.guestDestinations?.deallocate()
        view.access?.deallocate()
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
    var reassemblesFragments = false
    var usesSegmentation = true
    var isGuest = false
    var propagatesECN = false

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
        reassemblesFragments = peer.reassemblesFragments
        usesSegmentation = peer.usesSegmentation
        isGuest = peer.isGuest
        propagatesECN = peer.propagatesECN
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
