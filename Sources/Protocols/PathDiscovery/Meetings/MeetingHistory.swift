import MeshBase
import NetAddress

/// A machine that replies through the DHT, but to which hole punching has failed.
package struct UnreachedMachine: Hashable, Sendable {
    package let node: NodeID
    package let address: IPAddress
    package let failure: MeetingFailure
}

/// Remembers which requests were handled, and limits the work that requests can cause.
struct MeetingHistory {
    private struct Entry {
        var request: MeetingRequest
        var formerAttempt: UInt32?
        /// This node's attempt during the last meeting.
        var ownAttempt: UInt32
        var seenAt: BootInstant
        var isUnderRotatedSecret: Bool
        var failureCount: Int = 0
        /// Whether the last meeting was one of the ``sought``, which the allowance does not cover.
        var wasSought: Bool = false
        /// Set while the machine is running and has no path.
        var failure: MeetingFailure?
        /// The machine counts as switched off unless it sends a request by then.
        var replyDue: BootInstant = .distantFuture
    }

    private var entries: [NodeID: Entry] = [:]
    /// Meetings without a path, by secret. A former token holder cannot use up the members' share.
    private var failures: [Bool: RateLimit] = [:]
    /// The members for which this node sent its last request. Each gets one meeting beyond the
    /// allowance, which a bad minute can use up for an hour. The pauses between requests bound these.
    private var sought: Set<NodeID> = []
    private var soughtMeetingsLeft: Int = 0

    /// More machines than send requests within minutes.
    private static let entryLimit: Int = 64
    /// A failure costs about 20 kB, or 150 kB with port guessing.
    private static let failureInterval: Duration = .seconds(300)
    private static let failureBurst: Int = 32
    /// The rest of the burst is reserved for machines that have not failed yet.
    private static let repeatedFailureBurst: Int = 20
    private static let guessingWeight: Int = 3
    /// Longer than the longest pause between two requests.
    private static let failureLifetime: Duration = .seconds(2_400)
    /// Twice the time between a metered node's polls.
    private static let replyTime: Duration = .seconds(80)

    /// How a request relates to those before it.
    enum Novelty {
        /// It belongs to an attempt that the sender has replaced.
        case outdated
        case sameAttempt
        case newAttempt
    }

    /// Records a request. One that replies to a new attempt of this node counts as new too.
    mutating func record(
        _ request: MeetingRequest, ownAttempt: UInt32, isUnderRotatedSecret: Bool,
        at now: BootInstant
    ) -> Novelty {
        guard var entry = entries[request.node] else {
            if entries.count >= Self.entryLimit,
                let oldest = entries.min(by: {
                    ($0.value.seenAt, $0.key) < ($1.value.seenAt, $1.key)
                })
            {
                entries[oldest.key] = nil
            }
            entries[request.node] = Entry(
                request: request, ownAttempt: ownAttempt, seenAt: now,
                isUnderRotatedSecret: isUnderRotatedSecret)
            return .newAttempt
        }
        guard request.attemptID != entry.formerAttempt else { return .outdated }
        let isNew =
            request.attemptID != entry.request.attemptID
            || entry.ownAttempt != ownAttempt
                && request.replies.contains { $0.attemptID == ownAttempt }
        if request.attemptID != entry.request.attemptID {
            entry.formerAttempt = entry.request.attemptID
        }
        if isNew { entry.ownAttempt = ownAttempt }
        entry.request = request
        entry.seenAt = now
        entry.isUnderRotatedSecret = isUnderRotatedSecret
        entry.replyDue = .distantFuture
        entries[request.node] = entry
        return isNew ? .newAttempt : .sameAttempt
    }

    /// - Returns: whether a meeting with the node may begin.
    mutating func admitMeeting(with node: NodeID, at now: BootInstant) -> Bool {
        guard let entry = entries[node] else { return false }
        let hasAllowance = failures[entry.isUnderRotatedSecret, default: RateLimit()].allows(
            at: now, interval: Self.failureInterval,
            burst: entry.failureCount > 0 ? Self.repeatedFailureBurst : Self.failureBurst)
        if !hasAllowance {
            guard soughtMeetingsLeft > 0, sought.remove(node) != nil else { return false }
            soughtMeetingsLeft -= 1
        }
        entries[node]?.wasSought = !hasAllowance
        return true
    }

    mutating func recordSuccess(with node: NodeID) {
        entries[node]?.failureCount = 0
        entries[node]?.failure = nil
    }

    mutating func recordArrival(of node: NodeID) { entries[node]?.failure = nil }

    /// Records a meeting that led to no member.
    ///
    /// - Parameter failure: `nil` if the machine did not reply, or was reached and rejected.
    mutating func recordFailure(
        _ failure: MeetingFailure?, with node: NodeID, hasGuessed: Bool, at now: BootInstant
    ) {
        entries[node]?.failure = failure
        chargeFailure(of: node, hasGuessed: hasGuessed, at: now)
    }

    mutating func chargeFailure(of node: NodeID, hasGuessed: Bool, at now: BootInstant) {
        entries[node]?.failureCount += 1
        guard entries[node]?.wasSought != true else { return }
        failures[entries[node]?.isUnderRotatedSecret ?? false, default: RateLimit()].charge(
            at: now, interval: Self.failureInterval * (hasGuessed ? Self.guessingWeight : 1))
    }

    /// Records that this node has sent a new request, to which every running machine replies.
    mutating func expectReplies(seeking members: Set<NodeID>, at now: BootInstant) {
        sought = members
        soughtMeetingsLeft = MeetingRequest.replyLimit
        for (node, entry) in entries where entry.failure != nil {
            entries[node]?.replyDue = min(entry.replyDue, now + Self.replyTime)
        }
    }

    func unreached(at now: BootInstant) -> [UnreachedMachine] {
        entries.compactMap { node, entry in
            guard let failure = entry.failure,
                now < min(entry.replyDue, entry.seenAt + Self.failureLifetime),
                let address = entry.request.endpoints.first?.ip
            else { return nil }
            return UnreachedMachine(node: node, address: address, failure: failure)
        }.sorted { $0.node < $1.node }
    }

    func failureCount(with node: NodeID) -> Int { entries[node]?.failureCount ?? 0 }

    func endpoints(of node: NodeID) -> [SocketAddress] { entries[node]?.request.endpoints ?? [] }
}
