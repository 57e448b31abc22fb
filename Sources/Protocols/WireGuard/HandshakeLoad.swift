import MeshBase
import NetAddress

/// Measures the handshake rate and, under load, rate-limits each source.
///
/// Rejected messages also change it, unlike all other state.
struct HandshakeLoad: Sendable {
    private let threshold: Int
    private var windowStart: BootInstant = .zero
    private var counted = 0
    private var loadedUntil: BootInstant = .zero
    private var buckets: [IPAddress: RateLimit] = [:]
    private var sweptAt: BootInstant = .zero

    /// - Parameter threshold: messages a second above which ``isUnderLoad(at:)`` turns true.
    init(threshold: Int) {
        self.threshold = threshold
    }

    /// Counts one message with a valid mac1. Load lasts for one second after the last excess.
    mutating func count(at now: BootInstant) {
        if now - windowStart >= .seconds(1) {
            windowStart = now
            counted = 0
        }
        counted += 1
        if counted > threshold { loadedUntil = now + .seconds(1) }
    }

    func isUnderLoad(at now: BootInstant) -> Bool {
        now < loadedUntil
    }

    /// Whether `source`, already verified by a cookie, is within its handshake rate limit.
    mutating func admits(_ source: IPAddress, at now: BootInstant) -> Bool {
        sweep(at: now)
        let key = source.hostNetwork
        guard buckets[key] != nil || buckets.count < HandshakePolicy.maximumSources else {
            return false
        }
        return buckets[key, default: RateLimit()].spend(
            at: now, interval: HandshakePolicy.sourceInterval, burst: HandshakePolicy.sourceBurst)
    }

    /// Removes sources whose bucket has refilled.
    private mutating func sweep(at now: BootInstant) {
        guard now - sweptAt >= .seconds(1) else { return }
        sweptAt = now
        buckets = buckets.filter { !$0.value.isEmpty(at: now) }
    }
}
