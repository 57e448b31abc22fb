import MeshBase

/// An action requested by a ``SegmentationCheck``.
package enum SegmentationAction: Hashable, Sendable {
    /// Send ``SegmentationCheck/runLength`` equal-size probes numbered from `first`, either as one
    /// GSO batch (UDP_SEGMENT) or individually, and report the peer's acknowledgments.
    case probe(first: UInt32, isBatched: Bool)
    /// ``SegmentationCheck/isUsable`` changed.
    case changed
}

/// Checks whether UDP GSO (UDP_SEGMENT) datagrams reach a peer as reliably as individual ones. Some
/// kernels corrupt them on some NICs, which only the receiver can detect.
///
///     idle   -> bulk traffic -> rounds: equal numbers of GSO and single probes, alternating order
///     rounds -> the current setting leads by one round   -> idle for 10 minutes
///            -> the current setting trails by five rounds -> flip the setting, idle
///
/// Both kinds of probe pass through the same queues at the same time, so path loss affects both.
/// Alternating the order cancels out tail drop.
package struct SegmentationCheck: Sendable {
    /// TCP's initial window (RFC 6928), so that no path is overloaded.
    package static let runLength = 10
    /// This many extra GSO losses cannot be explained by chance or by a queue that handles bursts
    /// badly.
    static let margin = 4
    /// A loss burst may happen to hit just one kind of probe, even in several consecutive rounds.
    static let majority = 5
    /// Ends the check if too few probes arrive for rounds to be conclusive.
    static let roundLimit = 12
    /// The wait for a round's first acknowledgment, which covers a congested satellite link.
    static let responseTime = Duration.seconds(5)
    /// Probes that are not acknowledged within this time after the first count as lost.
    static let roundTime = Duration.seconds(1)
    /// Probes sent together arrive together, apart from reordering.
    static let reorderingTime = Duration.milliseconds(200)
    /// Recheck periodically, because kernels are updated and virtual machines migrate.
    static let interval = Duration.seconds(600)
    static let undecidedInterval = Duration.seconds(60)
    /// Disjoint from the probe numbers of ``PathMTUSearch``, which uses the same acknowledgments.
    private static let numbers: UInt32 = 1 << 31

    package enum Verdict: Hashable, Sendable {
        case unchecked, usable, broken
    }

    package private(set) var verdict: Verdict = .unchecked
    /// Whether GSO can be used for the peer.
    package var isUsable: Bool { verdict != .broken }
    private var round: Round?
    private var roundCount = 0
    /// Rounds that contradicted the current setting, minus those that confirmed it.
    private var contraryRounds = 0
    private var idleUntil = BootInstant.zero
    private var nextNumber = numbers

    private struct Round: Sendable {
        var first: UInt32
        /// One bit per acknowledgment, GSO probes first.
        var answers: UInt32 = 0
        var until: BootInstant

        var joined: Int { (answers & (1 << SegmentationCheck.runLength - 1)).nonzeroBitCount }
        var single: Int { (answers >> SegmentationCheck.runLength).nonzeroBitCount }
    }

    package init() {}

    /// Reports bulk traffic to the peer. Probes are sent only in response to this call.
    package mutating func bulkSent(
        at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        guard round == nil, idleUntil <= now else { return }
        roundCount = 0
        contraryRounds = 0
        beginRound(at: now, into: &actions)
    }

    /// Reports that the path changed or was lost. The setting is kept, and the next bulk traffic
    /// triggers a check.
    package mutating func pathChanged() {
        round = nil
        idleUntil = .zero
    }

    /// Handles a probe acknowledgment. Unknown probe numbers are ignored.
    package mutating func receive(
        answerTo number: UInt32, at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        guard var round, case let position = number &- round.first,
            position < 2 * UInt32(SegmentationCheck.runLength)
        else { return }
        if round.answers == 0 { round.until = now + SegmentationCheck.roundTime }
        round.answers |= 1 << position
        if round.single == SegmentationCheck.runLength {
            round.until = min(round.until, now + SegmentationCheck.reorderingTime)
        }
        self.round = round
        // Further acknowledgments cannot change the result.
        if round.joined > SegmentationCheck.runLength - SegmentationCheck.margin {
            endRound(round, at: now, into: &actions)
        }
    }

    package mutating func timeout(
        at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        guard let round, round.until <= now else { return }
        endRound(round, at: now, into: &actions)
    }

    package var deadline: BootInstant? { round?.until }

    /// Returns whether GSO probes arrived as reliably as single ones in a round, or `nil` if too
    /// few arrived to decide.
    ///
    /// - Parameters:
    ///   - joined: Acknowledged GSO probes, out of ``runLength``.
    ///   - single: Acknowledged single probes, out of the same number.
    package static func isReliable(joined: Int, single: Int) -> Bool? {
        if single - joined >= margin { return false }
        return 2 * joined >= runLength ? true : nil
    }

    private mutating func beginRound(
        at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        let first = nextNumber
        let length = UInt32(SegmentationCheck.runLength)
        round = Round(first: first, until: now + SegmentationCheck.responseTime)
        nextNumber = (first &+ 2 * length) | SegmentationCheck.numbers
        let joined = SegmentationAction.probe(first: first, isBatched: true)
        let single = SegmentationAction.probe(first: first &+ length, isBatched: false)
        actions += roundCount.isMultiple(of: 2) ? [joined, single] : [single, joined]
        roundCount += 1
    }

    private mutating func endRound(
        _ ended: Round, at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        round = nil
        if let arrives = SegmentationCheck.isReliable(joined: ended.joined, single: ended.single) {
            contraryRounds += arrives == isUsable ? -1 : 1
        }
        if contraryRounds >= SegmentationCheck.majority {
            verdict = isUsable ? .broken : .usable
            actions.append(.changed)
            idleUntil = now + SegmentationCheck.interval
        } else if contraryRounds < 0 {
            if isUsable { verdict = .usable }
            idleUntil = now + SegmentationCheck.interval
        } else if roundCount >= SegmentationCheck.roundLimit {
            idleUntil = now + SegmentationCheck.undecidedInterval
        } else {
            beginRound(at: now, into: &actions)
        }
    }
}
