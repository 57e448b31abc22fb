import CLinux
import LinuxIO

/// Rate-limits the unauthenticated datagrams that are passed to the control thread.
///
/// One core handles about 5,000 handshakes per second, and more would take CPU time from
/// forwarding. Each source network gets only a share, so a flood from one network does not starve
/// the others.
package struct HandshakeLimiter: ~Copyable {
    /// A rate in datagrams per second, with a burst size.
    package struct Rate: Sendable {
        let interval: UInt64
        let room: UInt64

        package init(perSecond: UInt64, burst: UInt64) {
            interval = 1_000_000_000 / perSecond
            room = interval * (burst - 1)
        }
    }

    package struct Limits: Sendable {
        let perNetwork: Rate
        let total: Rate

        /// A restarting site sends a few hundred handshakes at once.
        package static let handshakes = Limits(
            perNetwork: Rate(perSecond: 1000, burst: 256),
            total: Rate(perSecond: 5000, burst: 512))
        /// First contact, hole punching and the DHT send two or three datagrams per handshake.
        package static let envelopes = Limits(
            perNetwork: Rate(perSecond: 2000, burst: 512),
            total: Rate(perSecond: 5000, burst: 2048))
        /// For unknown sources during a flood. Costs 1% of a core.
        package static let nonMembers = Limits(
            perNetwork: Rate(perSecond: 100, burst: 32), total: Rate(perSecond: 500, burst: 64))
        /// For known peer endpoints during a flood. Limited too, because sources can be spoofed.
        package static let peers = Limits(
            perNetwork: Rate(perSecond: 100, burst: 64), total: Rate(perSecond: 1000, burst: 512))
    }

    private let limits: Limits
    /// Networks that hash to the same bucket share its rate.
    private static let bucketCount = 1024

    /// The time at which each bucket will be empty again, followed by the global bucket. Always 8
    /// KiB.
    private let emptyAt: UnsafeMutablePointer<UInt64>
    /// Secret, so that an attacker cannot choose which networks share a bucket.
    private let multiplier: UInt64

    /// - Parameter seed: Seeds the hash from networks to buckets.
    package init(_ limits: Limits, seed: UInt64) {
        self.limits = limits
        multiplier = seed | 1
        emptyAt = PacketMemory.prefaulted(HandshakeLimiter.bucketCount + 1, of: 0)
    }

    deinit {
        emptyAt.deallocate()
    }

    /// Whether a datagram from `source` is within the limits at `now` (nanoseconds).
    package func admits(_ source: clinux_address, at now: UInt64) -> Bool {
        let (high, low) = source.halves
        // A network is one subscriber's allocation: an IPv4 address or an IPv6 /64. Each port on a
        // loopback address represents a separate stream or remote flow.
        let isLoopback = high == 0 && low >> 24 & 0xFF == 127
        let network =
            isLoopback ? low ^ UInt64(source.port) << 48 : high == 0 ? low : high
        let bucket = Int(truncatingIfNeeded: (network &* multiplier) >> 54)
        return HandshakeLimiter.take(emptyAt + bucket, limits.perNetwork, now)
            && HandshakeLimiter.take(emptyAt + HandshakeLimiter.bucketCount, limits.total, now)
    }

    @inline(__always)
    private static func take(
        _ emptyAt: UnsafeMutablePointer<UInt64>, _ rate: Rate, _ now: UInt64
    ) -> Bool {
        let before = max(emptyAt.pointee, now)
        guard before &- now <= rate.room else { return false }
        emptyAt.pointee = before &+ rate.interval
        return true
    }
}
