import MeshBase

/// When a node next searches the DHT for members, and whether it publishes itself there.
package struct SearchSchedule: Sendable {
    private(set) var publishes = true
    private(set) var isIsolated: Bool
    /// Rounds since the schedule was last reset.
    private(set) var rounds = 0
    private(set) var nextRound: BootInstant
    /// One in this many rounds reads every slot, and the others only publish. With `nil`, none does.
    var scanPeriod: Int? = 1

    /// About 15 minutes of rounds on an isolated node.
    private static let quickRounds: Int = 20

    init(at now: BootInstant, isIsolated: Bool = true) {
        nextRound = now
        self.isIsolated = isIsolated
    }

    /// Sets whether this node publishes itself. It searches either way.
    mutating func setPublishes(_ publishes: Bool, at now: BootInstant) {
        if publishes, !self.publishes { nextRound = now }
        self.publishes = publishes
    }

    /// Sets whether this node has no connected members.
    package mutating func setIsolated(_ alone: Bool, at now: BootInstant) {
        guard alone != isIsolated else { return }
        isIsolated = alone
        rounds = 0
        nextRound = alone ? now : now + .seconds(60)
    }

    /// Whether the current round reads every slot.
    var scans: Bool {
        guard let scanPeriod else { return false }
        return rounds <= (isIsolated ? Self.quickRounds : 1) || rounds.isMultiple(of: scanPeriod)
    }

    /// Starts a new round, because the DHT has become usable or the clock was set.
    mutating func restart(at now: BootInstant) {
        rounds = 0
        nextRound = now
    }

    /// Returns whether a round is due. If so, counts it and schedules the next one.
    mutating func beginRoundIfDue(at now: BootInstant, random: inout SeededGenerator) -> Bool {
        guard nextRound <= now else { return false }
        rounds += 1
        nextRound = now + pause + random.duration(in: .zero...(pause / 4))
        return true
    }

    /// The delay between rounds. While isolated: 1, 2, 4 ... 60 s, and five minutes after about 15
    /// minutes. While connected: 15 minutes.
    private var pause: Duration {
        guard isIsolated else { return .seconds(15 * 60) }
        return rounds > Self.quickRounds
            ? .seconds(300) : .seconds(min(60, 1 << min(max(rounds - 1, 0), 6)))
    }
}
