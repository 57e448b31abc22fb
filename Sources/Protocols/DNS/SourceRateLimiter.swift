import MeshBase
import NetAddress

/// Rate-limits queries per source, so that a faulty client cannot starve others and a spoofed
/// source is not flooded with responses.
struct SourceRateLimiter {
    /// Queries per second, which is also the burst size. 0 disables the limit.
    let rate: Int
    private var buckets: [Source: RateLimit] = [:]
    /// The keys of `buckets`, in a ring that `hand` walks to evict them.
    private var ring: [Source] = []
    private var hand = 0

    private struct Source: Hashable {
        let network: IPAddress
        /// Verified queries have their own bucket, so spoofers cannot drain it.
        let isVerified: Bool
    }

    /// More sources than a mesh has machines; about 300 kB.
    static let maximumSources = 4096

    init(rate: Int) {
        self.rate = rate
    }

    var count: Int { buckets.count }

    /// Counts a query from `address` and returns whether it is within the limit.
    mutating func admit(_ address: IPAddress, isVerified: Bool, at now: BootInstant) -> Bool {
        // Loopback sources cannot be spoofed from outside.
        guard rate > 0, !address.isLoopback else { return true }
        let source = Source(network: address.hostNetwork, isVerified: isVerified)
        if buckets[source] == nil { add(source) }
        return buckets[source, default: RateLimit()].spend(
            at: now, interval: .nanoseconds(1_000_000_000 / rate), burst: rate)
    }

    /// Adds a source, evicting round-robin if the table is full. Evicting a flooding source allows
    /// it at most one extra burst.
    private mutating func add(_ source: Source) {
        guard ring.count == SourceRateLimiter.maximumSources else { return ring.append(source) }
        buckets[ring[hand]] = nil
        ring[hand] = source
        hand = (hand + 1) % ring.count
    }
}
