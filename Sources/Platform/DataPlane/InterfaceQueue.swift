import CLinux
import LinuxIO

/// Measures the queue in front of the network interface, and records its delay for each peer.
struct InterfaceQueue {
    private let socket: UDPEndpoint
    private let peers: UnsafeMutablePointer<PeerState>
    private let counters: UnsafeMutablePointer<PeerCounters>
    private var departure: DepartureSample
    private var backlog: SocketBacklog = SocketBacklog()
    /// Until then, relayed traffic gives way to this machine's own.
    private var hasOwnBulkUntil: UInt64 = 0

    init(
        of socket: UDPEndpoint, peers: UnsafeMutablePointer<PeerState>,
        counters: UnsafeMutablePointer<PeerCounters>
    ) {
        self.socket = socket
        self.peers = peers
        self.counters = counters
        departure = DepartureSample(dueAt: socket.enableDepartures() ? 0 : .max)
    }

    /// What the kernel held for the socket at the last ``follow(at:)``.
    var bytes: UInt32 { backlog.bytes }

    @inline(__always)
    mutating func follow(at now: UInt64) { backlog.follow(socket, at: now) }

    /// Call this for the first message of each batch of this machine's own traffic.
    @inline(__always)
    mutating func willSend(
        _ message: UnsafeMutablePointer<clinux_outgoing>, to slot: Int32, at now: UInt64
    ) {
        if message.pointee.count >= DepartureSample.smallestMessage {
            hasOwnBulkUntil = now &+ QueueDelayControl.interval
        }
        if now >= departure.dueAt { sample(message, to: slot, at: now) }
    }

    /// Whether the link has room for a relayed message. Small datagrams, such as heartbeats and
    /// acknowledgments, always pass.
    @inline(__always)
    mutating func admitsRelayed(
        _ message: UnsafeMutablePointer<clinux_outgoing>, to slot: Int32, at now: UInt64
    ) -> Bool {
        follow(at: now)
        let size = message.pointee.segment == 0 ? message.pointee.count : message.pointee.segment
        guard
            size <= RelayTokenBucket.smallDatagramSize
                || peers[Int(slot)].backlogLimit.admitsRelayed(
                    behind: backlog.bytes, besideOwnTraffic: now < hasOwnBulkUntil, at: now)
        else { return false }
        if now >= departure.dueAt { sample(message, to: slot, at: now) }
        return true
    }

    /// Requests a transmit timestamp for a message, unless one is pending.
    @inline(never)
    private mutating func sample(
        _ message: UnsafeMutablePointer<clinux_outgoing>, to slot: Int32, at now: UInt64
    ) {
        guard slot >= 0 else { return }
        let isLarge = message.pointee.count >= DepartureSample.smallestMessage
        guard isLarge || now >= departure.dueAt &+ DepartureSample.interval else { return }
        departure.dueAt = now &+ DepartureSample.interval
        backlog.read(socket, at: now)
        guard isLarge || backlog.bytes >= BacklogLimit.smallestBacklog else { return }
        let wallTime = SystemClock.wallNanoseconds()
        if departure.slot >= 0 { collectDeparture() }
        if departure.slot >= 0 {
            let (state, delay) = (peers + Int(departure.slot), wallTime &- departure.wallTime)
            guard delay >= QueueDelayControl.sampleLifetime || backlog.bytes == 0 else {
                return state.pointee.backlogLimit.recordWaiting(
                    for: delay, behind: departure.backlog, at: now)
            }
            // The message was dropped, or the driver takes no timestamps.
            state.pointee.backlogLimit.bytes = departure.limit
        }
        message.pointee.is_timed = 1
        departure.slot = slot
        departure.wallTime = wallTime
        departure.sentBytes = counters[Int(slot)].sentBytes.current
        departure.backlog = backlog.bytes
        departure.limit = peers[Int(slot)].backlogLimit.bytes
    }

    @inline(never)
    mutating func collectDeparture() {
        let time = socket.takeDeparture()
        guard time != 0, departure.slot >= 0 else { return }
        let index = Int(departure.slot)
        departure.slot = RouteTable.none
        let delay = time > departure.wallTime ? time &- departure.wallTime : 0
        let now = SystemClock.bootNanoseconds()
        peers[index].queueDelay.record(
            delay: delay, backlog: counters[index].sentBytes.current &- departure.sentBytes, at: now
        )
        peers[index].backlogLimit.record(delay: delay, behind: departure.backlog, at: now)
    }
}

/// The message whose time in the network interface's queue is being measured.
private struct DepartureSample: BitwiseCopyable {
    /// The destination peer, or ``RouteTable/none`` if no message is being measured.
    var slot = RouteTable.none
    var wallTime: UInt64 = 0
    /// The peer's byte count when the message was sent.
    var sentBytes: UInt64 = 0
    /// The socket's backlog and the peer's ``BacklogLimit/bytes`` at that time.
    var backlog: UInt32 = 0
    var limit: UInt32 = .max
    /// When to look for the result or start the next sample. `UInt64.max` without kernel support.
    var dueAt: UInt64

    /// The time between samples, in nanoseconds.
    static var interval: UInt64 { 5_000_000 }
    /// Smaller messages are worth a sample only behind a backlog.
    static var smallestMessage: UInt32 { 1_024 }
}

/// The bytes that the kernel holds for a worker's socket.
private struct SocketBacklog: BitwiseCopyable {
    private(set) var bytes: UInt32 = 0
    private var watchedUntil: UInt64 = 0

    /// Costs a system call only if the socket has had a backlog recently.
    @inline(__always)
    mutating func follow(_ socket: UDPEndpoint, at now: UInt64) {
        if now < watchedUntil { read(socket, at: now) } else { bytes = 0 }
    }

    @inline(__always)
    mutating func read(_ socket: UDPEndpoint, at now: UInt64) {
        bytes = socket.backlog
        if bytes >= BacklogLimit.smallestBacklog { watchedUntil = now &+ BacklogLimit.lifetime }
    }
}
