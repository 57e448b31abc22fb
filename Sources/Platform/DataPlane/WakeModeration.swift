/// Decides when the packet thread pauses briefly instead of waking up for the next packet, as a
/// network card moderates its interrupts.
///
/// A wake-up costs more than a small packet, so a fast stream is cheaper to handle in batches.
/// Request-response traffic gains nothing from a pause, so pauses that collect too few packets
/// become rare. All times are in nanoseconds.
package struct WakeModeration: BitwiseCopyable {
    private var windowStart: UInt64 = 0
    /// The wake-ups since `windowStart`.
    private var wakeUps = 0
    /// The packets since the last wait.
    private var packets = 0
    private var isPausing = false
    private var retryAt: UInt64 = 0
    private var retryDelay = WakeModeration.window

    /// The length of a pause, which the kernel extends by the thread's timer slack.
    package static var pause: Int { 100_000 }
    /// Pauses start after ``busyWakeUps`` within this time.
    package static var window: UInt64 { 1_000_000 }
    package static var busyWakeUps: Int { 12 }
    /// A pause must collect this many packets to be repeated.
    package static var usefulBatch: Int { 4 }
    package static var longestRetryDelay: UInt64 { 64_000_000 }

    package init() {}

    /// Counts packets that were read from the interface or the socket.
    @inline(__always)
    package mutating func count(packets count: Int) { packets &+= count }

    /// Returns whether the idle thread should pause rather than wait for the next packet.
    package mutating func shouldPause(at now: UInt64) -> Bool {
        let collected = packets
        packets = 0
        if isPausing {
            isPausing = collected >= Self.usefulBatch
            retryDelay = isPausing ? Self.window : min(retryDelay &* 2, Self.longestRetryDelay)
            retryAt = now &+ retryDelay
            return isPausing
        }
        if now &- windowStart > Self.window { (windowStart, wakeUps) = (now, 0) }
        wakeUps &+= 1
        isPausing = wakeUps >= Self.busyWakeUps && now >= retryAt
        return isPausing
    }
}
