import MeshBase

/// The cache key of a query. It includes the DO and CD bits because they change the upstream's
/// response (RFC 4035 section 4.7).
struct QueryKey: Hashable, Sendable {
    let question: DNSQuestion
    let dnssecOK: Bool
    let checkingDisabled: Bool
    /// The host's own DNS server may filter, so its responses are kept apart from the upstreams'.
    var isForHostServer: Bool = false
}

/// Caches upstream replies for their TTL, plus an hour in which they can be served stale if no
/// upstream responds (RFC 8767).
package struct AnswerCache {
    private var slots: [Slot] = []
    private var index: [QueryKey: Int] = [:]
    /// The clock hand for second-chance eviction, which keeps a scan of one-off names from evicting
    /// popular ones.
    private var hand = 0
    private var storedBytes = 0
    private let capacity: Int

    private struct Slot {
        var key: QueryKey
        var reply: UpstreamReply
        var storedAt: BootInstant
        var wasUsed: Bool
        /// When a refresh last failed.
        var failedAt: BootInstant?
    }

    struct Hit {
        let reply: UpstreamReply
        /// Whole seconds since the reply arrived.
        let age: UInt32
        let isStale: Bool
        /// Less than a tenth of the TTL remains, and the answer qualifies for prefetching.
        let expiresSoon: Bool
        /// A refresh failed within the retry interval.
        let failedRecently: Bool
    }

    /// Larger replies are rare and would let a few names fill the cache.
    private static let maximumReplySize = 4096
    /// The limit on the total size of cached replies. A resolver for one machine needs little.
    private static let maximumBytes = 8 << 20
    /// RFC 8767 section 5 allows one to three days. An hour covers an upstream restart.
    private static let staleWindow: Duration = .seconds(3600)
    /// The interval between attempts to refresh a stale answer (RFC 8767 section 5).
    private static let retryInterval: Duration = .seconds(30)
    /// Answers with a shorter TTL are meant to be fetched on demand, so they are not prefetched.
    private static let minimumPrefetchLifetime: UInt32 = 10

    package init(capacity: Int) {
        self.capacity = max(1, capacity)
    }

    /// Returns the fresh or stale reply for `key`, or `nil` if there is none or it is too old to
    /// serve stale.
    mutating func find(_ key: QueryKey, at now: BootInstant) -> Hit? {
        guard let position = index[key] else { return nil }
        let slot = slots[position]
        let expiry = slot.storedAt + .seconds(Int64(slot.reply.lifetime))
        guard now < expiry + AnswerCache.staleWindow else { return nil }
        slots[position].wasUsed = true
        let age = UInt32(clamping: (now - slot.storedAt).components.seconds)
        let lifetime = slot.reply.lifetime
        let expiresSoon =
            lifetime >= AnswerCache.minimumPrefetchLifetime && slot.reply.isPositive
            && age >= lifetime - lifetime / 10
        let failedRecently = slot.failedAt.map { now < $0 + AnswerCache.retryInterval } ?? false
        return Hit(
            reply: slot.reply, age: age, isStale: now >= expiry, expiresSoon: expiresSoon,
            failedRecently: failedRecently)
    }

    /// Records that refreshing `key` failed.
    mutating func noteFailure(_ key: QueryKey, at now: BootInstant) {
        guard let position = index[key] else { return }
        slots[position].failedAt = now
    }

    /// Stores `reply` if it is cacheable.
    ///
    /// A failure never replaces an answer that can still be served stale.
    mutating func store(_ reply: UpstreamReply, for key: QueryKey, at now: BootInstant) {
        guard reply.lifetime > 0, reply.size <= AnswerCache.maximumReplySize else { return }
        if let position = index[key] {
            let old = slots[position]
            let isUseful =
                now < old.storedAt + .seconds(Int64(old.reply.lifetime))
                + AnswerCache.staleWindow
            if reply.isFailure, !old.reply.isFailure, isUseful { return }
            storedBytes += reply.size - old.reply.size
            slots[position] = Slot(key: key, reply: reply, storedAt: now, wasUsed: true)
            while storedBytes > AnswerCache.maximumBytes { removeOne() }
        } else {
            while slots.count >= capacity
                || storedBytes + reply.size > AnswerCache.maximumBytes
            {
                removeOne()
            }
            index[key] = slots.count
            storedBytes += reply.size
            slots.append(Slot(key: key, reply: reply, storedAt: now, wasUsed: false))
        }
    }

    package mutating func removeAll() {
        self = AnswerCache(capacity: capacity)
    }

    /// Evicts the next entry that has not been used since the clock hand last passed it.
    private mutating func removeOne() {
        while true {
            if hand >= slots.count { hand = 0 }
            guard slots[hand].wasUsed else { break }
            slots[hand].wasUsed = false
            hand += 1
        }
        storedBytes -= slots[hand].reply.size
        index[slots[hand].key] = nil
        let last = slots.removeLast()
        // Move the last entry into the freed slot, unless that was the last slot.
        guard hand < slots.count else { return }
        slots[hand] = last
        index[last.key] = hand
        hand += 1
    }
}
