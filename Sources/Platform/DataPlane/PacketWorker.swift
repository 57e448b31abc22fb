import CLinux
import Cryptography
import Glibc
import LinuxIO
import WireGuard

/// The state and main loop of one packet thread.
///
/// 1. Adopt the latest table from the control thread.
/// 2. Read the interface until it is empty, at most 64 times: route, filter, segment, encrypt,
///    batch, send.
/// 3. Receive one batch from the socket: decrypt, reject replays, validate the inner source, filter,
///    coalesce flows, write to the interface.
/// 4. Wait if both were idle, as ``WakeModeration`` decides.
///
/// All memory is allocated at startup, and the loop does no reference counting.
package struct PacketWorker: ~Copyable {
    /// Retains the owners of the pointers and handles below.
    let shared: WorkerShared

    let queue: TunQueue
    var hasDevice: Bool
    let offloadsUDP: Bool
    let coalescesOverlays: Bool
    let socket: UDPEndpoint
    let mtu: Int
    let roamsEndpoints: Bool
    let drops: UnsafeMutablePointer<Counter>
    let counters: UnsafeMutablePointer<PeerCounters>

    var view: ForwardingView
    private var tableAddress: UInt
    /// This thread's per-peer state, in addition to the table.
    let peers: UnsafeMutablePointer<PeerState>
    /// Each peer's endpoint. Valid only if its state has `hasEndpoint` set.
    let endpoints: UnsafeMutablePointer<clinux_address>
    let queues: UnsafeMutablePointer<StagedPacketPool.Queue>
    let peerCapacity: Int
    /// The number of initialized slots in the three arrays above. The rest is not prefaulted: most
    /// nodes have few peers, and slots are initialized when a table is adopted, off the fast path.
    private var knownSlots = 0

    /// Boot clock, read once per round.
    var now: UInt64 = 0
    var allowance = RelayTokenBucket()
    var hasEvents = false

    let readBuffer: UnsafeMutablePointer<UInt8>
    let template: UnsafeMutablePointer<UInt8>
    var outgoing = TransmitBatch()
    var waiting: StagedPacketPool

    var incoming = ReceiveBuffer()
    var current = ReceiveRun()
    /// The path on which the packets of ``current`` arrived.
    var currentSource = clinux_address()
    var flows = FlowTable()
    /// This TUN queue rejects coalesced packets. See ``writeSegmentsAfterRejection(_:)``.
    var rejectsCoalesced: Bool
    var pieces: ReassemblyTable
    let handshakes = HandshakeLimiter(.handshakes, seed: .random(in: 0...UInt64.max))
    let envelopes = HandshakeLimiter(.envelopes, seed: .random(in: 0...UInt64.max))
    let nonMembers = HandshakeLimiter(.nonMembers, seed: .random(in: 0...UInt64.max))
    let fromPeers = HandshakeLimiter(.peers, seed: .random(in: 0...UInt64.max))
    package internal(set) var gate = FloodDetector()
    var sources = KnownSources(seed: .random(in: 0...UInt64.max))
    var sampling = DatagramSamplingFilter()
    /// The buffer for a locally generated packet: a fragment or an ICMP error.
    let scratch: UnsafeMutablePointer<UInt8>
    /// When the last ICMP "packet too big" error was sent.
    var lastTooBigErrorAt: UInt64 = 0
    var access = AccessState()
    var interfaceQueue: InterfaceQueue
    var moderation = WakeModeration()

    /// Interface reads per round. Bounds the delay of inbound packets.
    static let readsPerRound = 64
    /// Reading also stops after this many bytes, or four super-packets.
    static let bytesPerRound = 262_144
    /// A super-packet, its virtio header, and room to pad the last packet.
    static let readCapacity = 65_536 + 64

    init(_ shared: WorkerShared) {
        self.init(allocatingFor: shared)
        adoptTable()
    }

    // Swift 6.2 does not allow calling a mutating method here.
    private init(allocatingFor shared: WorkerShared) {
        self.shared = shared
        queue = shared.device?.queue ?? .absent
        hasDevice = shared.device != nil
        offloadsUDP = shared.device?.offloadsUDP ?? false
        coalescesOverlays = shared.device?.acceptsCoalescedOverlays ?? false
        rejectsCoalesced = shared.device?.acceptsCoalescedPackets == false
        socket = shared.socket.endpoint
        mtu = shared.mtu
        roamsEndpoints = shared.roamsEndpoints
        drops = shared.drops
        counters = shared.counters
        peerCapacity = shared.peerCapacity
        peers = .allocate(capacity: shared.peerCapacity)
        interfaceQueue = InterfaceQueue(of: socket, peers: peers, counters: counters)
        endpoints = .allocate(capacity: shared.peerCapacity)
        queues = .allocate(capacity: shared.peerCapacity)
        tableAddress = shared.publishedTable
        view = PacketWorker.view(at: tableAddress)
        readBuffer = PacketWorker.bytes(PacketWorker.readCapacity + 64)
        template = PacketWorker.bytes(Segmentation.templateCapacity)
        waiting = StagedPacketPool(mtu: shared.mtu)
        pieces = ReassemblyTable(mtu: shared.mtu)
        scratch = PacketWorker.bytes(max(shared.mtu, ICMPError.capacity) + 64)
        now = SystemClock.bootNanoseconds()
        CipherThread.start()
    }

    deinit {
        CipherThread.stop()
        peers.deallocate()
        endpoints.deallocate()
        queues.deallocate()
        readBuffer.deallocate()
        template.deallocate()
        scratch.deallocate()
    }

    /// Runs steps 1 to 3. Returns whether there were any packets.
    package mutating func round(reading ready: Inputs = .all) -> Bool {
        now = SystemClock.bootNanoseconds()
        if shared.publishedTable != tableAddress {
            tableAddress = shared.publishedTable
            adoptTable()
        }
        if now >= gate.dueAt { updateFloodFilter() }
        let hasSent = ready.device && hasDevice && drainDevice()
        let hasReceived = ready.socket && receive()
        if hasEvents {
            hasEvents = false
            shared.eventBell.ring()
        }
        return hasSent || hasReceived
    }

    private static func bytes(_ count: Int) -> UnsafeMutablePointer<UInt8> {
        PacketMemory.prefaulted(count).bindMemory(to: UInt8.self, capacity: count)
    }

    private static func table(at address: UInt) -> Unmanaged<ForwardingTable>? {
        UnsafeRawPointer(bitPattern: address).map { Unmanaged.fromOpaque($0) }
    }

    private static func view(at address: UInt) -> ForwardingView {
        guard let table = table(at: address) else { preconditionFailure("no table is published") }
        return table._withUnsafeGuaranteedRef { $0.view }
    }

    /// Switches to the published table: applies changed endpoints and peers, and sends queued
    /// packets.
    private mutating func adoptTable() {
        view = PacketWorker.view(at: tableAddress)
        access.allowedAt = 0
        guard let table = PacketWorker.table(at: tableAddress) else { return }
        let slots = min(view.peerCount, peerCapacity)
        while knownSlots < slots {
            (peers + knownSlots).initialize(to: PeerState())
            (endpoints + knownSlots).initialize(to: clinux_address())
            (queues + knownSlots).initialize(to: StagedPacketPool.Queue())
            knownSlots += 1
        }
        for index in 0..<slots {
            let entry = view.peers + index
            let state = peers + index
            if state.pointee.generation != entry.pointee.generation {
                waiting.removeAll(of: queues + index, slot: Int32(index))
                counters[index].reset()
                state.pointee = PeerState()
                state.pointee.generation = entry.pointee.generation
            }
            if state.pointee.adoptEndpoint(of: entry.pointee) {
                endpoints[index] = entry.pointee.endpoint
            }
        }
        // After this line, the previous table may be freed.
        shared.acknowledge(table._withUnsafeGuaranteedRef { $0.epoch })
        sendStagedPackets()
    }

    @inline(__always)
    func drop(_ reason: PacketDropReason, _ count: UInt64 = 1) {
        drops[reason.rawValue].add(count)
    }

    /// Queues an event caused by an authenticated peer. Returns `false` if the ring is full.
    mutating func report(_ header: EventHeader, _ payload: UnsafePointer<UInt8>? = nil) -> Bool {
        guard shared.inside.push(header, payload) else { return false }
        hasEvents = true
        return true
    }
}

/// One worker's state for one peer, in addition to the published table.
struct PeerState: BitwiseCopyable {
    var generation: UInt64 = 0
    var hasEndpoint = false
    /// The relay channel to send on, or 0 for a direct path.
    var channel: UInt32 = 0
    /// The expected source address of the peer's packets.
    var address = clinux_address()
    /// The source address that was last reported to the control thread, and when.
    var reported = clinux_address()
    var reportedAt: UInt64 = 0
    private var published = clinux_address()
    private var publishedAddress = clinux_address()
    private var publishedSerial: UInt32 = 0
    private var hasPublished = false
    /// When `sessionWanted` was last reported, or 0 for never.
    var wantedAt: UInt64 = 0
    /// When `bulkSent` was last reported, or 0 for never.
    var bulkAt: UInt64 = 0
    /// When `packetSampled` was last reported, or 0 for never.
    var sampledAt: UInt64 = 0
    /// The peer's datagrams have carried ECN bits, so it also decapsulates ours.
    var peerSendsECN = false
    var confirmedIndex: UInt32 = 0
    var confirmedAt: UInt64 = 0
    var queueDelay = QueueDelayControl()
    var backlogLimit: BacklogLimit = BacklogLimit()

    init() {}

    /// Adopts the entry's endpoint if it changed since the previous table. Returns whether it did.
    mutating func adoptEndpoint(of entry: PeerEntry) -> Bool {
        guard entry.hasEndpoint else { return false }
        let isSame =
            hasPublished && entry.endpointSerial == publishedSerial
            && sameAddress(entry.address, publishedAddress)
            && sameAddress(entry.endpoint, published)
            && entry.endpoint.is_pinned == published.is_pinned
            && entry.endpoint.interface == published.interface
        if isSame { return false }
        hasEndpoint = true
        published = entry.endpoint
        publishedAddress = entry.address
        channel = entry.channel
        address = entry.address
        publishedSerial = entry.endpointSerial
        hasPublished = true
        return true
    }
}

/// Whether two paths have the same remote IP address, port and scope, and the same local address.
@inline(__always)
func sameAddress(_ first: clinux_address, _ second: clinux_address) -> Bool {
    rawHalves(first.ip) == rawHalves(second.ip) && first.port == second.port
        && first.scope == second.scope && rawHalves(first.local) == rawHalves(second.local)
}

/// - Parameter address: 16 bytes.
@inline(__always)
private func rawHalves<Bytes: BitwiseCopyable>(_ address: Bytes) -> (UInt64, UInt64) {
    withUnsafeBytes(of: address) {
        ($0.loadUnaligned(as: UInt64.self), $0.loadUnaligned(fromByteOffset: 8, as: UInt64.self))
    }
}
