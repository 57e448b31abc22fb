import MeshBase
import NetAddress

/// Sends hellos to candidate addresses until a member responds with a welcome.
///
/// 1. ``add(_:source:at:)`` adds an address from the LAN, the configuration, the cache or another
///    member.
/// 2. ``nextHello(to:metered:at:random:)`` schedules hellos to it with exponential backoff.
/// 3. ``finish(_:at:)`` handles the welcome.
struct HelloScheduler {
    /// A candidate address that hellos are sent to.
    struct Target {
        var source: CandidateSource
        var nextHello: BootInstant
        var hellos = 0
        var firstHello: BootInstant?
        /// The ID that the welcome echoes. It is the same in all hellos, and empty before the
        /// first.
        var transaction: [UInt8] = []
        var lastNotice: JoinNotice?
    }

    /// The end of a link that pays for each hello.
    enum MeteredEnd {
        case sender, ignoredSender, receiver

        /// A metered sender still keeps its NAT mapping open, unless no member would use it.
        fileprivate var pause: Duration { self == .sender ? .seconds(25) : .seconds(90) }
    }

    private var targets: [SocketAddress: Target] = [:]
    /// Limits hellos to addresses reported by other members. Many members may share one IP address.
    private var helloLimiter = AddressRateLimiter(burst: 64, perSecond: 8)
    /// The recent latency of welcomes, capped at ``maximumWelcomeLatency``.
    private var welcomeLatency = Duration.zero
    /// Whether the node has many peers, which may all be starting and busy.
    var isCrowded = false
    /// The extra time for responses while this node is overloaded.
    var grace: Duration = .zero
    /// Lifts the limit on hellos to LAN addresses; see ``PathFinder/isJoining``.
    var isJoining = false

    /// More addresses than any site announces.
    private static let targetLimit = 512
    /// Ten minutes of hellos. After those, the pause on a metered link is a ``MeteredEnd``'s.
    private static let meteredHelloLimit: Int = 120
    private static let maximumWelcomeLatency = Duration.seconds(2)

    /// How long to wait for a response that nothing urgent depends on.
    func helloTimeout(grace: Duration) -> Duration {
        max(welcomeLatency, grace / 8, isCrowded ? .seconds(1) : .zero)
    }

    var isEmpty: Bool { targets.isEmpty }

    func contains(_ address: SocketAddress) -> Bool { targets[address] != nil }

    /// How many hellos an address has been sent without a response.
    func helloCount(of address: SocketAddress) -> Int { targets[address]?.hellos ?? 0 }

    var deadline: BootInstant? { targets.values.map(\.nextHello).min() }

    /// The targets whose next hello is due, sorted.
    func due(at now: BootInstant) -> [SocketAddress] {
        targets.filter { $0.value.nextHello <= now }.keys.sorted()
    }

    /// The targets with non-virtual addresses, configured ones first.
    var addresses: [(address: SocketAddress, source: CandidateSource)] {
        targets.filter { !$0.key.isVirtual }.map { ($0.key, $0.value.source) }.sorted {
            $0.1 == $1.1 ? $0.0 < $1.0 : $0.1 > $1.1
        }
    }

    // MARK: - Targets

    /// Adds an address and schedules an immediate hello.
    ///
    /// - Returns: `false` if the address is already known or the table is full.
    mutating func add(
        _ address: SocketAddress, source: CandidateSource, at now: BootInstant
    ) -> Bool {
        if let known = targets[address], known.source > .absentMember || source == .absentMember {
            targets[address]?.source = max(known.source, source)
            return false
        }
        guard makeRoom(for: source) else { return false }
        targets[address] = Target(source: source, nextHello: now)
        return true
    }

    /// If the table is full, evicts the target with the lowest-priority source and the most hellos.
    /// Addresses from members never displace configured or LAN addresses, and every new address is
    /// tried.
    ///
    /// - Returns: `false` if all targets have higher-priority sources.
    private mutating func makeRoom(for source: CandidateSource) -> Bool {
        guard targets.count >= Self.targetLimit else { return true }
        let victim = targets.filter { $0.value.source <= source && $0.value.source < .configured }
            .min { first, second in
                let (one, other) = (first.value, second.value)
                if one.source != other.source { return one.source < other.source }
                if one.hellos != other.hellos { return one.hellos > other.hellos }
                return first.key < second.key
            }
        guard let victim else { return false }
        targets[victim.key] = nil
        return true
    }

    mutating func remove(_ address: SocketAddress) { targets[address] = nil }

    /// Limits the hellos to an address that is no longer configured.
    mutating func demote(_ address: SocketAddress) {
        if targets[address]?.source == .configured { targets[address]?.source = .member }
    }

    /// Treats an address that responded with a ``JoinNotice`` like one on the LAN.
    mutating func record(_ notice: JoinNotice, from address: SocketAddress, at now: BootInstant) {
        guard var target = targets[address] else { return }
        target.source = max(target.source, .lan)
        // A sponsor has become available, so the next hello is likely to be welcomed.
        if notice == .forwarded, target.lastNotice != notice {
            target.nextHello = min(target.nextHello, now + .seconds(1))
        }
        target.lastNotice = notice
        targets[address] = target
    }

    /// Makes the next hello to every target due immediately.
    mutating func retryNow(at now: BootInstant) {
        for address in targets.keys { targets[address]?.nextHello = now }
    }

    mutating func retryNow(_ address: SocketAddress, at now: BootInstant) {
        targets[address]?.nextHello = now
    }

    // MARK: - Hellos and welcomes

    /// Records the next hello to a target.
    ///
    /// - Returns: the hello's transaction ID, or `nil` if the target is abandoned or rate-limited.
    mutating func nextHello(
        to address: SocketAddress, metered: MeteredEnd?, at now: BootInstant,
        random: inout SeededGenerator
    ) -> [UInt8]? {
        guard var target = targets[address] else { return nil }
        if let limit = target.source.helloLimit, target.hellos >= limit,
            !isJoining || target.source < .lan
        {
            targets[address] = nil
            return nil
        }
        // Keeps an attacker who advertises many ports of a victim from making every member flood
        // it.
        guard target.source >= .lan || helloLimiter.spend(for: address, at: now, random: &random)
        else {
            targets[address]?.nextHello = now + .seconds(1)
            return nil
        }
        if target.transaction.isEmpty {
            target.transaction = random.bytes(ContactMessage.transactionCount)
        }
        target.hellos += 1
        target.firstHello = target.firstHello ?? now
        // If responses are slow, more hellos would only slow them further.
        var pause = max(target.source.pause(afterHello: target.hellos), helloTimeout(grace: grace))
        if target.hellos > Self.meteredHelloLimit, let metered {
            pause = max(pause, metered.pause)
        }
        target.nextHello = now + pause + random.duration(in: .zero...(pause / 8))
        targets[address] = target
        return target.transaction
    }

    /// Returns the destination of the hello with this transaction ID.
    func target(of transaction: [UInt8]) -> SocketAddress? {
        targets.first { $0.value.transaction == transaction }?.key
    }

    /// Stops the hellos to an address at which a member responded.
    ///
    /// - Returns: the RTT if only one hello was sent. After a retransmission the sample is
    ///   ambiguous (Karn and Partridge, 1987).
    mutating func finish(_ address: SocketAddress, at now: BootInstant) -> Duration? {
        guard let target = targets.removeValue(forKey: address), let began = target.firstHello
        else { return nil }
        // A member that was offline also responds late, so only the first few hellos measure
        // latency.
        if target.hellos <= 4 {
            welcomeLatency = min(
                max(now - began, welcomeLatency * 3 / 4), Self.maximumWelcomeLatency)
        }
        return target.hellos == 1 ? now - began : nil
    }
}
