import LinuxIO

/// The message whose time in the network interface's queue is being measured.
struct DepartureSample: BitwiseCopyable {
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
struct SocketBacklog: BitwiseCopyable {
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

// Measures the queue in front of the network interface, and signals congestion to keep it short.
extension PacketWorker {
    /// Requests a transmit timestamp for the first message of the batch, unless one is pending.
    @inline(never)
    mutating func sampleQueueDelay() {
        let slot = outgoing.slots[0]
        guard slot >= 0 else { return }
        let isLarge = outgoing.messages.pointee.count >= DepartureSample.smallestMessage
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
        outgoing.messages.pointee.is_timed = 1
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

    /// Whether to drop a packet, because it would lengthen a queue. Small packets, such as
    /// acknowledgments and pings, carry no signal, because dropping one does not shorten the queue.
    @inline(__always)
    mutating func dropsForCongestion(
        _ packet: UnsafeMutablePointer<UInt8>, count: Int, to slot: Int32
    ) -> Bool {
        let state = peers + Int(slot)
        if backlog.bytes > state.pointee.backlogLimit.bytes {
            return dropsAboveLimit(packet, count: count, to: slot)
        }
        return now >= state.pointee.queueDelay.signalAt && count >= 512
            && dropsAsSignal(packet, to: slot)
    }

    @inline(never)
    private mutating func dropsAboveLimit(
        _ packet: UnsafePointer<UInt8>, count: Int, to slot: Int32
    ) -> Bool {
        let isIPv6 = packet[0] >> 4 == 6
        let (transport, kind) = isIPv6 ? (40, packet[6]) : (20, packet[9])
        let hasPorts =
            (kind == TransportProtocol.tcp || kind == TransportProtocol.udp)
            && count >= transport &+ 4
            && (isIPv6 || packet.network16(6) & 0x3FFF == 0)
        let flow = hasPorts ? flowHash(packet, isIPv6: isIPv6, transport: transport) : UInt32(kind)
        guard !peers[Int(slot)].backlogLimit.admits(count, ofFlow: flow, at: now) else {
            return false
        }
        drop(.congested)
        return true
    }

    /// Marks the packet instead if it is ECN-capable.
    @inline(never)
    private mutating func dropsAsSignal(_ packet: UnsafeMutablePointer<UInt8>, to slot: Int32)
        -> Bool
    {
        guard peers[Int(slot)].queueDelay.takeSignal(at: now),
            !ECNField.decapsulate(packet, from: ECNField.experienced)
        else { return false }
        drop(.congested)
        return true
    }
}
