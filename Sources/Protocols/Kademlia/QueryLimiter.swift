import MeshBase
import NetAddress

/// A token bucket with a refill rate per second and a burst size.
struct TokenBucket: Sendable {
    private let rate: Double
    private let burst: Double
    private var level: Double
    private var updatedAt: BootInstant

    init(rate: Double, burst: Double, at now: BootInstant) {
        self.rate = rate
        self.burst = burst
        level = burst
        updatedAt = now
    }

    private func refilled(at now: BootInstant) -> Double {
        min(burst, level + max(0, (now - updatedAt).inSeconds) * rate)
    }

    func isFull(at now: BootInstant) -> Bool { refilled(at: now) >= burst }

    func isLow(at now: BootInstant) -> Bool { refilled(at: now) < burst / 2 }

    mutating func spend(_ amount: Double, at now: BootInstant) -> Bool {
        let available = refilled(at: now)
        guard available >= amount else { return false }
        level = available - amount
        updatedAt = now
        return true
    }
}

/// Rate-limits incoming queries per source subnet, and response bytes in total.
struct QueryLimiter: Sendable {
    private let rules: DHTRules
    private var sources: [IPAddress: TokenBucket] = [:]
    /// Shared by the sources that do not fit in the table.
    private var others: TokenBucket
    private var replies: TokenBucket

    /// More sources than normally send queries in the time that a bucket takes to refill.
    static let sourceLimit = 1_024

    init(rules: DHTRules, at now: BootInstant) {
        self.rules = rules
        others = TokenBucket(rate: rules.sourceRate, burst: rules.sourceBurst, at: now)
        replies = TokenBucket(rate: rules.replyRate, burst: rules.replyBurst, at: now)
    }

    mutating func admitsQuery(from ip: IPAddress, at now: BootInstant) -> Bool {
        let source = rules.limitsPerSubnet ? ip.sourceSubnet : ip
        if sources[source] == nil, sources.count >= Self.sourceLimit {
            sources = sources.filter { !$0.value.isFull(at: now) }
            guard sources.count < Self.sourceLimit else { return others.spend(1, at: now) }
        }
        var allowance =
            sources[source]
            ?? TokenBucket(rate: rules.sourceRate, burst: rules.sourceBurst, at: now)
        defer { sources[source] = allowance }
        return allowance.spend(1, at: now)
    }

    /// Whether the response budget is low, so that responses should be shortened.
    func isResponseBudgetLow(at now: BootInstant) -> Bool { replies.isLow(at: now) }

    mutating func admitsReply(of count: Int, at now: BootInstant) -> Bool {
        replies.spend(Double(count), at: now)
    }
}
