/// Decides when to signal congestion to the flows of one peer, so that they build no standing queue
/// in front of this machine's network interface. It uses CoDel's control law (RFC 8289).
///
/// TCP limits its own share of that queue, but loses sight of a packet once the packet enters a TUN
/// interface. All times are in nanoseconds.
package struct QueueDelayControl: BitwiseCopyable {
    /// When the next signal is due. `UInt64.max` while the delay is acceptable.
    package private(set) var signalAt: UInt64 = .max
    private var signals: UInt32 = 0
    private var sampledAt: UInt64 = 0

    /// Twice CoDel's target. One TCP flow loses throughput with less, because it sends in bursts.
    package static var target: UInt64 { 10_000_000 }
    package static var interval: UInt64 { 100_000_000 }
    /// A sample older than this no longer describes the queue.
    package static var sampleLifetime: UInt64 { 1_000_000_000 }
    /// A peer with fewer bytes in the queue did not cause the delay, or has a link so slow that a
    /// few packets exceed the target.
    package static var smallestBacklog: UInt64 { 16_384 }

    package init() {}

    /// Records how long a datagram was queued, and how many bytes were sent to the peer meanwhile.
    package mutating func record(delay: UInt64, backlog: UInt64, at now: UInt64) {
        sampledAt = now
        if delay < Self.target || backlog < Self.smallestBacklog {
            reset()
        } else if signalAt == .max {
            signalAt = now &+ Self.interval
        }
    }

    /// Returns whether to drop or mark a packet now, and schedules the next signal.
    package mutating func takeSignal(at now: UInt64) -> Bool {
        guard now >= signalAt else { return false }
        guard now < sampledAt &+ Self.sampleLifetime else {
            reset()
            return false
        }
        if signals < .max { signals &+= 1 }
        signalAt = now &+ UInt64(Double(Self.interval) / Double(signals).squareRoot())
        return true
    }

    private mutating func reset() {
        signalAt = .max
        signals = 0
    }
}
