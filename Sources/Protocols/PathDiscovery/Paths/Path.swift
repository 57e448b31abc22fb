import MeshBase

/// What is known of a path; docs/development/protocols/paths.md has the events that lead from one state to the next.
package enum PathState: Hashable, Sendable {
    /// No probe was ever answered.
    case unvalidated
    /// Answered when it was probed last.
    case live
    /// Answered before, and lost the last probes, too few to give it up.
    case doubtful
    /// Last answered more than 65 s ago: a NAT may have forgotten the flow.
    case stale
    /// Lost too many probes in a row.
    case broken

    /// Whether packets may take the path.
    var isUsable: Bool {
        switch self {
        case .live, .doubtful: true
        case .unvalidated, .stale, .broken: false
        }
    }
}

/// One path to a peer: an address of the peer, and how probes that went there were answered.
struct Path {
    /// A probe without an answer.
    private struct Probe {
        let id: UInt64
        let sentAt: BootInstant
    }

    /// Smoothed over about eight answers; `nil` before the first one.
    private(set) var roundTrip: Duration?
    private(set) var lastAnswer: BootInstant?
    private(set) var lastProbe: BootInstant?
    /// Whether an authenticated packet of the peer ever came by this path.
    private(set) var hasReceived = false
    /// Probes lost since the last answer.
    private(set) var lostInARow = 0
    /// The last probes, one bit each, the newest lowest; set means lost.
    private var history: UInt16 = 0
    /// How many probes ``history`` holds.
    private(set) var probed = 0
    /// Their answers may come in time. Oldest first.
    private var outstanding: [Probe] = []
    /// They count as lost, and their answers may still come. Oldest first.
    private var late: [Probe] = []

    /// Later answers say nothing about now.
    private static let lateLimit = Duration.seconds(10)
    private static let probeLimit = 8
    /// Two probes of an idle path may be lost.
    static let validity = Duration.seconds(65)

    // MARK: - State

    func state(at now: BootInstant) -> PathState {
        guard let lastAnswer else { return .unvalidated }
        if lostInARow >= lossLimit { return .broken }
        if now - lastAnswer >= Self.validity { return .stale }
        return lostInARow == 0 ? .live : .doubtful
    }

    func isUsable(at now: BootInstant) -> Bool { state(at: now).isUsable }

    /// Probes lost in a row that break the path: three where it loses none otherwise. Where a third of
    /// all answers is lost, three in a row are lost every minute, and the path is not gone.
    private var lossLimit: Int { 3 + (history >> lostInARow).nonzeroBitCount / 2 }

    /// Whether the next loss breaks the path.
    var isAboutToBreak: Bool { lostInARow >= lossLimit - 1 }

    /// Of the last ``probed`` probes.
    var lost: Int { history.nonzeroBitCount }

    // MARK: - Events

    mutating func recordPacket() { hasReceived = true }

    mutating func recordProbe(_ id: UInt64, at now: BootInstant) {
        if outstanding.count == Self.probeLimit { outstanding.removeFirst() }
        outstanding.append(Probe(id: id, sentAt: now))
        lastProbe = now
    }

    /// Has the path probed at the next opportunity, however short ago the last probe is.
    mutating func requestProbe() { lastProbe = nil }

    /// Counts probes as lost whose answers are overdue.
    ///
    /// - Returns: whether that broke the path.
    mutating func expireProbes(at now: BootInstant) -> Bool {
        let wasIntact = lastAnswer != nil && lostInARow < lossLimit
        late.removeAll { now - $0.sentAt >= Self.lateLimit }
        while let first = outstanding.first, now - first.sentAt >= answerTimeout {
            outstanding.removeFirst()
            if late.count == Self.probeLimit { late.removeFirst() }
            late.append(first)
            lostInARow += 1
            record(isLost: true)
        }
        return wasIntact && lostInARow >= lossLimit
    }

    /// Whether an answer to this probe would still count.
    func awaits(_ id: UInt64) -> Bool {
        outstanding.contains { $0.id == id } || late.contains { $0.id == id }
    }

    /// Records the answer to a probe, which makes the path live.
    ///
    /// - Returns: false when no such probe was sent, or too long ago.
    mutating func recordAnswer(to id: UInt64, at now: BootInstant) -> Bool {
        if let index = late.firstIndex(where: { $0.id == id }) {
            // The path became slower than its answers were ever waited for. Without learning that, each
            // answer would count as lost and cause more probes, which make a busy machine slower.
            let sample = now - late[index].sentAt
            guard sample < Self.lateLimit else { return false }
            roundTrip = max(roundTrip ?? .zero, sample)
            late.removeFirst(index + 1)
            // It was not lost, and nor is what was sent after it as yet.
            history &= history &- 1
            validate(at: now)
            return true
        }
        guard let index = outstanding.firstIndex(where: { $0.id == id }) else { return false }
        let sample = now - outstanding[index].sentAt
        roundTrip =
            roundTrip.map { usual in
                // The estimate comes down quickly after a slow time, since it delays the notice of loss.
                sample * 2 < usual ? (usual + sample * 3) / 4 : (usual * 7 + sample) / 8
            } ?? sample
        outstanding.removeFirst(index + 1)
        validate(at: now)
        record(isLost: false)
        return true
    }

    /// Makes the path live: something else than a probe of its own proved that the peer is there.
    ///
    /// - Parameter measured: the round trip, if it is known; used until the first answer to a probe.
    mutating func validate(at now: BootInstant, roundTrip measured: Duration? = nil) {
        // What was lost before it answered, or while it was broken, says nothing about how much it loses.
        if !isUsable(at: now) {
            history >>= lostInARow
            probed = max(probed - lostInARow, 0)
        }
        lostInARow = 0
        lastAnswer = now
        hasReceived = true
        if roundTrip == nil { roundTrip = measured }
    }

    private mutating func record(isLost: Bool) {
        history = history << 1 | (isLost ? 1 : 0)
        probed = min(probed + 1, UInt16.bitWidth)
    }

    // MARK: - Timing

    private var estimate: Duration { roundTrip ?? .milliseconds(300) }

    /// A probe without an answer for so long counts as lost.
    var answerTimeout: Duration { min(max(estimate * 3, .milliseconds(200)), .seconds(2)) }

    /// From a lost probe to the next one: soon, but not while half of the answers may be under way.
    var retryInterval: Duration { max(.milliseconds(150), answerTimeout / 2) }

    /// From probe to probe of the selected path after it broke: the rarer the longer that is ago.
    func recheckInterval(at now: BootInstant) -> Duration {
        min(max((now - (lastAnswer ?? now)) / 10, .seconds(2)), PeerPaths.idleInterval)
    }

    /// When the first outstanding probe was sent.
    var oldestProbe: BootInstant? { outstanding.first?.sentAt }

    /// Whether the oldest outstanding probe waits for longer than answers usually take.
    func isAnswerLate(at now: BootInstant) -> Bool {
        guard let oldestProbe else { return false }
        return now - oldestProbe >= estimate * 3 / 2 + .milliseconds(50)
    }

    func fingerprint(into hash: inout Fingerprint) {
        hash.mix(lastAnswer)
        hash.mix(lastProbe)
        hash.mix(lostInARow)
        hash.mix(UInt64(history))
        hash.mix(probed)
        hash.mix(hasReceived)
        for probe in outstanding { hash.mix(probe.id) }
        for probe in late { hash.mix(probe.id) }
    }
}
