import MeshBase

/// What a ``SegmentationCheck`` asks for.
package enum SegmentationAction: Hashable, Sendable {
    /// Send ``SegmentationCheck/runLength`` probes of one size at once, numbered from `first` on, in
    /// one send that the kernel cuts (UDP_SEGMENT) or one by one, and report the peer's answers.
    case probe(first: UInt32, isJoined: Bool)
    /// ``SegmentationCheck/isUsable`` has the other value from now on.
    case changed
}

/// Finds out whether datagrams that leave in one send and are cut by the kernel (UDP_SEGMENT) reach
/// one peer as single ones do. Some kernels garble them on some network cards, which only the
/// receiver can tell.
///
///     rest -> bulk traffic -> rounds: as many probes in one send as one by one, in changing order
///     rounds -> one more for what is believed than against it  -> rest for 10 minutes
///            -> five more against what is believed than for it -> believe the opposite, rest
///
/// Both kinds of a round meet the same queues at the same time, so loss that is the path's own hits
/// both, and who comes last into a full queue alternates.
package struct SegmentationCheck: Sendable {
    /// What TCP sends at once into a path that it does not know (RFC 6928): no path is overwhelmed.
    package static let runLength = 10
    /// As many more lost of the joined ones are not chance, nor a queue that takes runs badly.
    static let margin = 4
    /// A burst of loss may hit one kind only, and a few may do so one after another.
    static let majority = 5
    /// Rounds in which so little arrives that they say nothing end, too.
    static let roundLimit = 12
    /// An answer that takes longer counts as lost, for both kinds.
    static let roundTime = Duration.seconds(1)
    /// What leaves together arrives together, but for reordering.
    static let reorderingTime = Duration.milliseconds(200)
    /// Kernels are updated, and virtual machines move to other ones.
    static let interval = Duration.seconds(600)
    static let undecidedInterval = Duration.seconds(60)
    /// Apart from the numbers of a ``PathMTUSearch``, whose answers look the same.
    private static let numbers: UInt32 = 1 << 31

    /// Whether datagrams to the peer may leave in one send.
    package private(set) var isUsable = true
    private var round: Round?
    private var roundCount = 0
    /// Rounds of this check against what is believed, less those for it.
    private var doubts = 0
    private var restsUntil = BootInstant.zero
    private var nextNumber = numbers

    private struct Round: Sendable {
        var first: UInt32
        /// A bit for each answer, the joined probes' first.
        var answers: UInt32 = 0
        var until: BootInstant

        var joined: Int { (answers & (1 << SegmentationCheck.runLength - 1)).nonzeroBitCount }
        var single: Int { (answers >> SegmentationCheck.runLength).nonzeroBitCount }
    }

    package init() {}

    /// Packets for the peer leave in long runs; nothing is sent without that.
    package mutating func bulkSent(
        at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        guard round == nil, restsUntil <= now else { return }
        roundCount = 0
        doubts = 0
        beginRound(at: now, into: &actions)
    }

    /// Packets take another path, or none: what is believed stays until the next bulk traffic, which
    /// is checked at once.
    package mutating func pathChanged() {
        round = nil
        restsUntil = .zero
    }

    /// The peer has answered a probe. An answer to anything else changes nothing.
    package mutating func receive(
        answerTo number: UInt32, at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        guard var round, case let place = number &- round.first,
            place < 2 * UInt32(SegmentationCheck.runLength)
        else { return }
        round.answers |= 1 << place
        if round.single == SegmentationCheck.runLength {
            round.until = min(round.until, now + SegmentationCheck.reorderingTime)
        }
        self.round = round
        // Whatever else arrives changes nothing.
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

    package func fingerprint(into hash: inout Fingerprint) {
        hash.mix(isUsable)
        hash.mix(UInt64(nextNumber))
        hash.mix(UInt64(round?.answers ?? 0))
        hash.mix(deadline)
        hash.mix(restsUntil)
        hash.mix(roundCount)
        hash.mix(doubts)
    }

    /// What one round says: whether joined datagrams arrive as single ones do; `nil` when too little
    /// arrived to tell.
    ///
    /// - Parameters:
    ///   - joined: Answers to probes of one send, of ``runLength``.
    ///   - single: Answers to probes that were sent one by one, of as many.
    package static func judge(joined: Int, single: Int) -> Bool? {
        if single - joined >= margin { return false }
        return 2 * joined >= runLength ? true : nil
    }

    private mutating func beginRound(
        at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        let first = nextNumber
        let length = UInt32(SegmentationCheck.runLength)
        round = Round(first: first, until: now + SegmentationCheck.roundTime)
        nextNumber = (first &+ 2 * length) | SegmentationCheck.numbers
        let joined = SegmentationAction.probe(first: first, isJoined: true)
        let single = SegmentationAction.probe(first: first &+ length, isJoined: false)
        actions += roundCount.isMultiple(of: 2) ? [joined, single] : [single, joined]
        roundCount += 1
    }

    private mutating func endRound(
        _ ended: Round, at now: BootInstant, into actions: inout [SegmentationAction]
    ) {
        round = nil
        if let arrives = SegmentationCheck.judge(joined: ended.joined, single: ended.single) {
            doubts += arrives == isUsable ? -1 : 1
        }
        if doubts >= SegmentationCheck.majority {
            isUsable.toggle()
            actions.append(.changed)
            restsUntil = now + SegmentationCheck.interval
        } else if doubts < 0 {
            restsUntil = now + SegmentationCheck.interval
        } else if roundCount >= SegmentationCheck.roundLimit {
            restsUntil = now + SegmentationCheck.undecidedInterval
        } else {
            beginRound(at: now, into: &actions)
        }
    }
}
