import MeshBase

/// Limits the resources that non-voters can consume on a voter: disk writes, and the monotonic
/// ballot rounds and fencing numbers. Rejecting a request is as safe as losing it.
struct LeaseRequestLimits: Sendable {
    /// Records are written twice, in 4 KiB blocks. All members together may cause an 8 MiB burst
    /// and then 48 KiB/s; one member may cause two thirds of that.
    static let sharedBurst = 1_024
    static let memberBurst = 682
    private static let sharedInterval = Duration.seconds(1) / 6
    private static let memberInterval = Duration.seconds(1) / 4

    private var shared = RateLimit()
    /// Holds only non-empty buckets, so the shared burst bounds its size.
    private var members: [NodeID: RateLimit] = [:]
    var rounds = CounterWindow()
    /// Relative to the generation's first number.
    var numbers = CounterWindow()

    func allowsWrite(for member: NodeID, at now: BootInstant) -> Bool {
        shared.allows(at: now, interval: Self.sharedInterval, burst: Self.sharedBurst)
            && members[member, default: RateLimit()]
                .allows(at: now, interval: Self.memberInterval, burst: Self.memberBurst)
    }

    /// Charges `member` for writing a record of `bytes`. A rejected counter jump is charged as an
    /// empty record.
    mutating func charge(_ member: NodeID, bytes: Int, at now: BootInstant) {
        // The file's own header has less than 64 bytes.
        let blocks = (bytes + 64) / 4_096 + 1
        members = members.filter { !$0.value.isEmpty(at: now) }
        members[member, default: RateLimit()].charge(
            at: now, interval: Self.memberInterval * blocks)
        shared.charge(at: now, interval: Self.sharedInterval * blocks)
    }
}

/// The allowed values of a 31-bit counter: any in the lower half, which normal use never exceeds,
/// and only small steps above that. No single message can exhaust the counter.
struct CounterWindow: Sendable {
    private static let step: UInt64 = 16

    private(set) var end: UInt64 = 1 << 30

    func contains(_ value: UInt64) -> Bool { value <= end }

    /// Extends the window past a value that is in use.
    mutating func include(_ value: UInt64) { end = max(end, value + Self.step) }

    /// Moves at most one step toward a requested value, so a lagging voter catches up as the
    /// request is retransmitted.
    mutating func approach(_ value: UInt64) { include(min(value, end)) }
}
