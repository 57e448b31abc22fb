import MeshBase
import NetAddress

/// Rate-limits queries per source, so that a faulty client cannot starve others and a spoofed
/// source is not flooded with responses.
struct SourceRateLimiter {
    /// Queries per second, which is also the burst size. 0 disables the limit.
    let rate: Int
    private var slots: [Slot] = []
    private var index: [Source: Int] = [:]
    private var hand = 0

    /// An IPv4 address, or an IPv6 /64 because one host can use a whole /64.
    private struct Source: Hashable {
        let network: IPAddress
        /// Verified queries have their own bucket, so spoofers cannot drain it.
        let isVerified: Bool
    }

    private struct Slot {
        let source: Source
        var tokens: Double
        var at: BootInstant
    }

    /// More sources than a mesh has machines; about 300 kB.
    static let maximumSources = 4096

    init(rate: Int) {
        self.rate = rate
    }

    var count: Int { slots.count }

    /// Counts a query from `address` and returns whether it is within the limit.
    mutating func admit(_ address: IPAddress, isVerified: Bool, at now: BootInstant) -> Bool {
        // Loopback sources cannot be spoofed from outside.
        guard rate > 0, !address.isLoopback else { return true }
        var network = address.unmapped
        if case .v6(let high, _) = network { network = .v6(high, 0) }
        let source = Source(network: network, isVerified: isVerified)
        let full = Double(rate)
        guard let position = index[source] else {
            add(Slot(source: source, tokens: full - 1, at: now))
            return true
        }
        let elapsed = Double((now - slots[position].at).clampedNanoseconds) / 1e9
        let tokens = min(full, slots[position].tokens + max(0, elapsed) * full)
        guard tokens >= 1 else { return false }
        slots[position].at = now
        slots[position].tokens = tokens - 1
        return true
    }

    /// Adds a source, evicting round-robin if the table is full. Evicting a flooding source allows
    /// it at most one extra burst.
    private mutating func add(_ slot: Slot) {
        if slots.count < SourceRateLimiter.maximumSources {
            index[slot.source] = slots.count
            slots.append(slot)
            return
        }
        index[slots[hand].source] = nil
        index[slot.source] = hand
        slots[hand] = slot
        hand = (hand + 1) % slots.count
    }
}
