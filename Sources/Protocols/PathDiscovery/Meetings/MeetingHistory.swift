import MeshBase
import NetAddress

/// A machine that replies through the DHT, but to which hole punching has failed.
package struct UnreachedMachine: Hashable, Sendable {
    package let node: NodeID
    package let address: IPAddress
    package let failure: MeetingFailure
    /// Whether the machine has no router of its own on which to forward a port.
    package let isBehindCarrier: Bool
}

extension UnreachedMachine {
    package func encode(into writer: inout ByteWriter) {
        writer.write(node)
        SocketAddress(ip: address, port: 0).encode(into: &writer)
        writer.write(failure.rawValue)
        writer.write(UInt8(isBehindCarrier ? 1 : 0))
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        node = try reader.readNodeID()
        address = try SocketAddress(from: &reader).ip
        failure = MeetingFailure(rawValue: try reader.readByte()) ?? .noResponse
        isBehindCarrier = try reader.readByte() & 1 != 0
    }
}

/// Remembers which requests were handled, and limits the work that requests can cause.
struct MeetingHistory {
    /// A former token holder cannot use up the members' share, nor can hopeless meetings use up that of
    /// the others.
    struct Allowance: Hashable {
        let isUnderRotatedSecret: Bool
        /// Both nodes have random ports.
        let isHopeless: Bool
    }

    private struct Entry {
        var request: MeetingRequest
        var formerAttempt: UInt32?
        /// This node's attempt during the last meeting.
        var ownAttempt: UInt32
        var seenAt: BootInstant
        var allowance: Allowance
        var failureCount: Int = 0
        /// What its failures have cost the allowance.
        var charged: Duration = .zero
        /// Whether the last meeting was one of the ``sought``, which the allowance does not cover.
        var wasSought: Bool = false
        /// Set while the machine is running and has no path.
        var failure: MeetingFailure?
        /// The machine counts as switched off unless it sends a request by then.
        var replyDue: BootInstant = .distantFuture
    }

    private var entries: [NodeID: Entry] = [:]
    /// Meetings without a path.
    private var failures: [Allowance: RateLimit] = [:]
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
        _ request: MeetingRequest, ownAttempt: UInt32, allowance: Allowance,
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
                allowance: allowance)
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
        entry.allowance = allowance
        entry.replyDue = .distantFuture
        entries[request.node] = entry
        return isNew ? .newAttempt : .sameAttempt
    }

    /// - Returns: whether a meeting with the node may begin.
    mutating func admitMeeting(with node: NodeID, at now: BootInstant) -> Bool {
        guard let entry = entries[node] else { return false }
        let hasAllowance = failures[entry.allowance, default: RateLimit()].allows(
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
        guard let entry = entries[node], !entry.wasSought else { return }
        let cost = Self.failureInterval * (hasGuessed ? Self.guessingWeight : 1)
        entries[node]?.charged += cost
        failures[entry.allowance, default: RateLimit()].charge(at: now, interval: cost)
    }

    /// Returns a new member's failures to the allowance, which many sites that start together would
    /// otherwise use up before the last one has joined.
    mutating func refund(_ node: NodeID) {
        guard let entry = entries[node] else { return }
        entries[node]?.charged = .zero
        // More than a full allowance has leaked away already.
        let refund = min(entry.charged, Self.failureInterval * Self.repeatedFailureBurst)
        failures[entry.allowance]?.charge(at: .zero, interval: .zero - refund)
    }

    /// Records that this node has sent a new request, to which every running machine replies.
    ///
    /// - Parameter isAlone: this node reaches no other site, so it seeks any machine that it can meet.
    mutating func expectReplies(seeking members: Set<NodeID>, isAlone: Bool, at now: BootInstant) {
        sought = members.union(entries.filter { isAlone && !$1.allowance.isHopeless }.keys)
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
            return UnreachedMachine(
                node: node, address: address, failure: failure,
                isBehindCarrier: entry.request.isBehindCarrier)
        }.sorted { $0.node < $1.node }
    }

    func failureCount(with node: NodeID) -> Int { entries[node]?.failureCount ?? 0 }

    func endpoints(of node: NodeID) -> [SocketAddress] { entries[node]?.request.endpoints ?? [] }
}
