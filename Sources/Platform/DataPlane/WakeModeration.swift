/// Decides how the idle packet thread waits, as a network card moderates its interrupts.
///
/// A wake-up costs more than a small packet. A fast stream is therefore handled in batches, and a
/// fast exchange of requests and responses is polled for. All times are in nanoseconds.
package struct WakeModeration: BitwiseCopyable {
    package enum Wait: BitwiseCopyable {
        /// Sleep until a packet arrives.
        case block
        /// Sleep for ``WakeModeration/pause``.
        case pause
        /// Check for packets for up to ``WakeModeration/pollLimit``, and then block.
        case poll
    }

    private struct Window: BitwiseCopyable {
        var start: UInt64 = 0
        var wakeUps = 0
        var sent = 0
        var received = 0
        var bytes = 0

        /// Small packets went both ways in similar numbers.
        var isExchange: Bool {
            let packets = sent &+ received
            return wakeUps >= 6 && min(sent, received) &* 3 >= packets && bytes < packets &* 4_096
        }
    }

    private var current = Window()
    /// Whether the last window had a fast exchange of requests and responses.
    package private(set) var isExchange: Bool = false
    /// The packets since the last wait.
    private var packets = 0
    /// The UDP datagrams that were written to the interface since the last wait or yield.
    private var delivered = 0
    private var isPausing = false
    private var retryAt: UInt64 = 0
    private var retryDelay = WakeModeration.window
    private var pollAt: UInt64 = 0

    /// The length of a pause, which the kernel extends by the thread's timer slack.
    package static var pause: Int { 100_000 }
    package static var pollLimit: UInt64 { 200_000 }
    /// Pauses start after ``busyWakeUps`` within this time.
    package static var window: UInt64 { 1_000_000 }
    package static var busyWakeUps: Int { 12 }
    /// A pause must collect this many packets to be repeated.
    package static var usefulBatch: Int { 4 }
    package static var longestRetryDelay: UInt64 { 64_000_000 }
    /// A UDP socket's default buffer holds about 256 small datagrams, or 90 large ones.
    package static var burst: Int { 64 }

    package init() {}

    /// Counts packets that were read from the interface (`sent`) or the socket (`received`).
    @inline(__always)
    package mutating func count(sent: Int = 0, received: Int = 0, bytes: Int) {
        packets &+= sent &+ received
        current.sent &+= sent
        current.received &+= received
        current.bytes &+= bytes
    }

    /// Counts UDP datagrams that were written to the interface, and returns whether the thread must
    /// yield. It delivers faster than an application reads, and UDP has no flow control.
    @inline(__always)
    package mutating func completesBurst(datagrams: Int) -> Bool {
        delivered &+= datagrams
        guard delivered >= Self.burst else { return false }
        delivered = 0
        return true
    }

    package mutating func nextWait(at now: UInt64) -> Wait {
        let collected = packets
        packets = 0
        delivered = 0
        let age = now &- current.start
        if age > Self.window {
            isExchange = current.isExchange && age < 2 &* Self.window
            current = Window(start: now)
        }
        current.wakeUps &+= 1
        if isPausing {
            isPausing = collected >= Self.usefulBatch && !isExchange
            retryDelay = isPausing ? Self.window : min(retryDelay &* 2, Self.longestRetryDelay)
            retryAt = now &+ retryDelay
        } else {
            isPausing = current.wakeUps >= Self.busyWakeUps && now >= retryAt && !current.isExchange
        }
        return isPausing ? .pause : isExchange && now >= pollAt ? .poll : .block
    }

    /// Records a poll that found nothing, or that lost the CPU to a busy process. Such polls get at
    /// most a twentieth of the time.
    package mutating func pollFailed(from start: UInt64, to end: UInt64) {
        pollAt = end &+ min((end &- start) &* 20, 1_000_000_000)
    }
}
