import MeshBase
import NetAddress

/// Spaces the queries to each host of the public DHT.
///
/// libtorrent ignores an address for five minutes after 50 messages in 10 s (`dht_block_ratelimit`
/// and `dht_block_timeout`). A node with few contacts sends all its lookups to the same hosts.
struct QueryPacer: Sendable {
    /// Each priority has its own share, so that a signal does not wait for a round of lookups.
    /// Together they send at most 48 queries in 10 s.
    enum Priority: Hashable, Sendable {
        case normal, urgent

        fileprivate var interval: Duration { self == .urgent ? .seconds(1) : .milliseconds(625) }
        fileprivate var burst: Int { self == .urgent ? 6 : 16 }
    }

    private struct Queue: Hashable {
        let host: IPAddress
        let priority: Priority
    }

    private let isEnabled: Bool
    private var queues: [Queue: RateLimit] = [:]

    init(rules: DHTRules) {
        isEnabled = rules.pacesQueries
    }

    /// Counts a query, and returns when to send it.
    mutating func reserve(
        for host: IPAddress, _ priority: Priority, at now: BootInstant
    ) -> BootInstant {
        guard isEnabled else { return now }
        let queue = Queue(host: host, priority: priority)
        let allowed = queues[queue]?.allowedFrom(interval: priority.interval, burst: priority.burst)
        queues[queue, default: RateLimit()].charge(at: now, interval: priority.interval)
        return max(now, allowed ?? now)
    }

    /// Counts a retransmission if it can be sent now.
    mutating func admitsRetransmission(
        to host: IPAddress, _ priority: Priority, at now: BootInstant
    ) -> Bool {
        !isEnabled
            || queues[Queue(host: host, priority: priority), default: RateLimit()].spend(
                at: now, interval: priority.interval, burst: priority.burst)
    }

    mutating func expire(at now: BootInstant) {
        queues = queues.filter { !$0.value.isEmpty(at: now) }
    }
}
