import MeshBase

/// What members without a vote may cost a voter: writes to its disk, and the ballot rounds and fencing
/// numbers, which never go back. To refuse a request is as safe as to lose it.
struct LeaseRequestLimits: Sendable {
    /// The disk is written in blocks of 4 KiB, and a record twice: all members together cause 48 KiB a
    /// second after 8 MiB at once, and one member two thirds of that.
    static let sharedBurst = 1_024
    static let memberBurst = 682
    private static let sharedInterval = Duration.seconds(1) / 6
    private static let memberInterval = Duration.seconds(1) / 4

    private var shared = RateLimit()
    /// Only buckets that are not empty, of which the shared one allows no more than its burst.
    private var members: [NodeID: RateLimit] = [:]
    var rounds = CounterWindow()
    /// Counted from the first number of the generation.
    var numbers = CounterWindow()

    func allowsWrite(for member: NodeID, at now: BootInstant) -> Bool {
        shared.allows(at: now, interval: Self.sharedInterval, burst: Self.sharedBurst)
            && members[member, default: RateLimit()]
                .allows(at: now, interval: Self.memberInterval, burst: Self.memberBurst)
    }

    /// Counts a record of `bytes` that was written for `member`; a refused leap counts as an empty one.
    mutating func charge(_ member: NodeID, bytes: Int, at now: BootInstant) {
        // The file's own header has less than 64 bytes.
        let blocks = (bytes + 64) / 4_096 + 1
        members = members.filter { !$0.value.isEmpty(at: now) }
        members[member, default: RateLimit()].charge(
            at: now, interval: Self.memberInterval * blocks)
        shared.charge(at: now, interval: Self.sharedInterval * blocks)
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        shared.fingerprint(into: &fingerprint)
        for (member, writes) in members.sorted(by: { $0.key < $1.key }) {
            fingerprint.mix(member)
            writes.fingerprint(into: &fingerprint)
        }
        fingerprint.mix(rounds.end)
        fingerprint.mix(numbers.end)
    }
}

/// The values that a counter of 31 bits may take: any in its lower half, which honest use never
/// leaves, and small steps above. So no message uses the counter up.
struct CounterWindow: Sendable {
    private static let step: UInt64 = 16

    private(set) var end: UInt64 = 1 << 30

    func contains(_ value: UInt64) -> Bool { value <= end }

    /// Makes room above a value that is in use.
    mutating func include(_ value: UInt64) { end = max(end, value + Self.step) }

    /// Moves one step at most towards a value that was asked for: a voter that is behind catches up
    /// while the request is repeated.
    mutating func approach(_ value: UInt64) { include(min(value, end)) }
}
