import LinuxIO

/// The message whose time in the network interface's queue is being measured.
struct DepartureSample: BitwiseCopyable {
    /// The destination peer, or ``RouteTable/none`` if no message is being measured.
    var slot = RouteTable.none
    var wallTime: UInt64 = 0
    /// The peer's byte count when the message was sent.
    var sentBytes: UInt64 = 0
    /// When to look for the result or start the next sample. `UInt64.max` without kernel support.
    var dueAt: UInt64

    /// The time between samples, in nanoseconds.
    static var interval: UInt64 { 5_000_000 }
    /// Smaller messages are not worth a sample.
    static var smallestMessage: UInt32 { 1_024 }
}

// Measures the queue in front of the network interface, and signals congestion to keep it short.
extension PacketWorker {
    /// Requests a transmit timestamp for the first message of the batch, unless one is pending.
    @inline(never)
    mutating func sampleQueueDelay() {
        let slot = outgoing.slots[0]
        guard slot >= 0, outgoing.messages.pointee.count >= DepartureSample.smallestMessage else {
            return
        }
        departure.dueAt = now &+ DepartureSample.interval
        let wallTime = SystemClock.wallNanoseconds()
        if departure.slot >= 0 {
            collectDeparture()
            // The message may have been dropped, or the driver may not take timestamps.
            let isLost = wallTime &- departure.wallTime >= QueueDelayControl.sampleLifetime
            guard departure.slot < 0 || isLost else { return }
        }
        outgoing.messages.pointee.is_timed = 1
        departure.slot = slot
        departure.wallTime = wallTime
        departure.sentBytes = counters[Int(slot)].sentBytes.current
    }

    @inline(never)
    mutating func collectDeparture() {
        let time = socket.takeDeparture()
        guard time != 0, departure.slot >= 0 else { return }
        let index = Int(departure.slot)
        departure.slot = RouteTable.none
        peers[index].queueDelay.record(
            delay: time > departure.wallTime ? time &- departure.wallTime : 0,
            backlog: counters[index].sentBytes.current &- departure.sentBytes,
            at: SystemClock.bootNanoseconds())
    }

    /// Signals congestion with this packet if that is due: marks it if it is ECN-capable, and
    /// otherwise returns `true` to have it dropped.
    @inline(never)
    mutating func dropsForCongestion(_ packet: UnsafeMutablePointer<UInt8>, to slot: Int32) -> Bool
    {
        guard peers[Int(slot)].queueDelay.takeSignal(at: now),
            !ECNField.decapsulate(packet, from: ECNField.experienced)
        else { return false }
        drop(.congested)
        return true
    }

    /// Whether to call ``dropsForCongestion(_:to:)``. Small packets, such as acknowledgments and
    /// pings, are spared, because dropping one does not shorten the queue.
    @inline(__always)
    func isCongestionSignalDue(count: Int, to slot: Int32) -> Bool {
        now >= peers[Int(slot)].queueDelay.signalAt && count >= 512
    }
}
