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

    private struct Silence {
        var timedOutAt: BootInstant
        var isResting: Bool
    }

    private let isEnabled: Bool
    private var queues: [Queue: RateLimit] = [:]
    private var silences: [SocketAddress: Silence] = [:]

    /// Longer than routers keep an unreplied flow. A flow that began before a router had loaded its
    /// NAT rules stays untranslated for as long as it is used.
    private static let restTime: Duration = .seconds(35)
    private static let silenceLifetime: Duration = .seconds(120)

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

    /// Records a timeout while other nodes respond. After the second in a row, the node rests.
    mutating func recordTimeout(of address: SocketAddress, sentAt: BootInstant, at now: BootInstant)
    {
        guard isEnabled else { return }
        let isRepeated = silences[address].map { $0.isResting || $0.timedOutAt <= sentAt } ?? false
        silences[address] = Silence(timedOutAt: now, isResting: isRepeated)
    }

    mutating func recordResponse(from address: SocketAddress) { silences[address] = nil }

    func isResting(_ address: SocketAddress, at now: BootInstant) -> Bool {
        silences[address].map { $0.isResting && now - $0.timedOutAt < Self.restTime } ?? false
    }

    mutating func expire(at now: BootInstant) {
        silences = silences.filter { now - $0.value.timedOutAt < Self.silenceLifetime }
        queues = queues.filter { !$0.value.isEmpty(at: now) }
    }
}
