import MeshBase
import NetAddress

/// First contact: hellos go to addresses where a member may be, until one answers with a welcome.
///
/// 1. ``add(_:source:at:)``: an address becomes known, from the local network, the configuration, the
///    disk or another member.
/// 2. ``nextHello(to:at:random:)``: a hello goes there, again and again with growing pauses.
/// 3. ``finish(_:at:)``: a welcome came.
struct FirstContact {
    /// An address that gets hellos.
    struct Target {
        var source: CandidateSource
        var nextHello: BootInstant
        var hellos = 0
        var firstHello: BootInstant?
        /// The welcome repeats it; the same in all hellos, empty before the first one.
        var transaction: [UInt8] = []
    }

    private var targets: [SocketAddress: Target] = [:]
    /// Hellos to where others say that somebody is; a site may have many members behind one address.
    private var helloLimiter = AddressRateLimiter(burst: 64, perSecond: 8)
    /// How long welcomes took lately, at most ``slowestWelcome``.
    private var welcomeTime = Duration.zero

    /// More addresses than any site announces.
    private static let targetLimit = 512
    private static let slowestWelcome = Duration.seconds(2)

    var isEmpty: Bool { targets.isEmpty }

    func contains(_ address: SocketAddress) -> Bool { targets[address] != nil }

    var deadline: BootInstant? { targets.values.map(\.nextHello).min() }

    /// The targets whose next hello is due, sorted.
    func due(at now: BootInstant) -> [SocketAddress] {
        targets.filter { $0.value.nextHello <= now }.keys.sorted()
    }

    /// The targets that can be reached by other means as well, those that the user named first.
    var addresses: [(address: SocketAddress, source: CandidateSource)] {
        targets.filter { !$0.key.isVirtual }.map { ($0.key, $0.value.source) }.sorted {
            $0.1 == $1.1 ? $0.0 < $1.0 : $0.1 > $1.1
        }
    }

    // MARK: - Targets

    /// Adds an address, which gets a hello at once.
    ///
    /// - Returns: false when it was known, or has no room.
    mutating func add(
        _ address: SocketAddress, source: CandidateSource, at now: BootInstant
    ) -> Bool {
        if let known = targets[address] {
            targets[address]?.source = max(known.source, source)
            return false
        }
        guard makeRoom(for: source) else { return false }
        targets[address] = Target(source: source, nextHello: now)
        return true
    }

    /// Forgets, where there is no room, the target of the weakest source that got most hellos: what
    /// others say never replaces what the user or the local network says, and every new address is
    /// tried.
    ///
    /// - Returns: false if all targets are of better sources.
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

    /// Sends the next hello everywhere at once.
    mutating func hurry(at now: BootInstant) {
        for address in targets.keys { targets[address]?.nextHello = now }
    }

    // MARK: - Hellos and welcomes

    /// Counts the next hello to a target.
    ///
    /// - Returns: its transaction id; `nil` when the target is given up or has to wait.
    mutating func nextHello(
        to address: SocketAddress, at now: BootInstant, random: inout SeededGenerator
    ) -> [UInt8]? {
        guard var target = targets[address] else { return nil }
        if let limit = target.source.helloLimit, target.hellos >= limit {
            targets[address] = nil
            return nil
        }
        // Whoever names many ports of somebody else's host does not make every member flood it.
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
        // Where answers are slow to come, more hellos only make them slower.
        let pause = max(target.source.pause(afterHello: target.hellos), welcomeTime)
        target.nextHello = now + pause + random.duration(in: .zero...(pause / 8))
        targets[address] = target
        return target.transaction
    }

    /// Where the hello went that a welcome answers.
    func target(of transaction: [UInt8]) -> SocketAddress? {
        targets.first { $0.value.transaction == transaction }?.key
    }

    /// Ends the hellos to an address at which a member answered.
    ///
    /// - Returns: the round trip, if there was one hello only: of several nobody knows which one was
    ///   answered (Karn and Partridge, 1987).
    mutating func finish(_ address: SocketAddress, at now: BootInstant) -> Duration? {
        guard let target = targets.removeValue(forKey: address), let began = target.firstHello
        else { return nil }
        // A member that was away answers late, too: only the first few hellos tell of slowness.
        if target.hellos <= 4 {
            welcomeTime = min(max(now - began, welcomeTime * 3 / 4), Self.slowestWelcome)
        }
        return target.hellos == 1 ? now - began : nil
    }

    func fingerprint(into hash: inout Fingerprint) {
        for (address, target) in targets.sorted(by: { $0.key < $1.key }) {
            hash.mix(address.description)
            hash.mix(target.hellos)
            hash.mix(target.nextHello)
            hash.mix(target.transaction)
        }
        hash.mix(UInt64(bitPattern: welcomeTime.clampedNanoseconds))
    }
}
