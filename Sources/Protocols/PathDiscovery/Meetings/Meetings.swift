import MeshBase
import NetAddress

/// This node's request, and its meetings with the nodes whose requests it has read.
struct Meetings {
    /// A node whose datagram has arrived. Hellos now follow on that path.
    struct Arrival {
        let startedAt: BootInstant
        let hasGuessed: Bool
        var sockets: [UInt32]
        var sources: [SocketAddress] = []
        var nextCheck: BootInstant
    }

    let localNode: NodeID
    private var attemptID: UInt32 = 0
    /// This node's endpoints, the external IPv4 endpoint first.
    var endpoints: [SocketAddress] = []
    var hasRandomPorts: Bool = false
    var guessesPorts: Bool = true
    /// The nodes with which a relayed path is not enough, because one of the two must relay for the other.
    var needDirectPaths: Set<NodeID> = []
    var running: [NodeID: Meeting] = [:]
    var arrivals: [NodeID: Arrival] = [:]
    var history: MeetingHistory = MeetingHistory()
    /// When to knock at the unreached machines again, in case a port has been forwarded since.
    var nextRetry: BootInstant?

    /// The time for a probe on an existing path, and for its repetition.
    static let verificationTime: Duration = .milliseconds(1_500)
    static let arrivalCheckInterval: Duration = .milliseconds(250)
    /// From the start of the meeting, for the hellos and a join by invitation.
    static let arrivalLifetime: Duration = .seconds(120)
    /// Knocks can cross, so that the two nodes first use different paths.
    static let sourceLimit: Int = 4
    static let retryInterval: Duration = .seconds(15)

    init(localNode: NodeID) { self.localNode = localNode }

    var deadline: BootInstant? {
        earlier(
            nextRetry,
            earlier(running.values.map(\.nextStep).min(), arrivals.values.map(\.nextCheck).min()))
    }

    var ownRequest: MeetingRequest {
        MeetingRequest(
            node: localNode, attemptID: attemptID, hasRandomPorts: hasRandomPorts,
            guessesPorts: guessesPorts, endpoints: endpoints,
            replies: running.sorted { $0.key < $1.key }.compactMap(\.value.reply))
    }

    /// Whether a new request would interrupt a meeting that is making progress.
    var isBusy: Bool { running.values.contains(where: isMakingProgress) }

    /// The meeting to give up for a new one; `nil` if there is room, or all are making progress.
    private var expendable: NodeID? {
        guard running.count >= MeetingRequest.replyLimit else { return nil }
        return running.filter { !isMakingProgress($1) }.min {
            ($0.value.startedAt, $0.key) < ($1.value.startedAt, $1.key)
        }?.key
    }

    /// A hopeless meeting only yields a diagnosis, which can wait while a relay is within reach.
    private func isMakingProgress(_ meeting: Meeting) -> Bool {
        meeting.isAnswered && (!meeting.isHopeless || needDirectPaths.isEmpty)
    }

    /// The meeting that has opened an extra socket.
    func owner(ofSocket id: UInt32) -> NodeID? {
        running.first { $1.sockets.contains(id) }?.key
    }

    // MARK: - Requests

    /// Ends all meetings, and publishes a new attempt.
    mutating func restart(
        seeking members: Set<NodeID>, isAlone: Bool, _ sockets: inout ExtraSockets,
        _ context: inout PathContext
    ) {
        for node in running.keys.sorted() { abandon(node, &sockets, &context) }
        attemptID = UInt32.random(in: 1...UInt32.max, using: &context.random)
        history.expectReplies(seeking: members, isAlone: isAlone, at: context.now)
        context.act(.signal(ownRequest))
    }

    /// Handles another node's request.
    ///
    /// - Returns: whether to ``begin(_:canOpenSockets:hasPath:at:)`` a meeting for it.
    mutating func receive(
        _ request: MeetingRequest, isUnderRotatedSecret: Bool, _ sockets: inout ExtraSockets,
        _ context: inout PathContext
    ) -> Bool {
        if attemptID == 0 { attemptID = UInt32.random(in: 1...UInt32.max, using: &context.random) }
        let allowance = MeetingHistory.Allowance(
            isUnderRotatedSecret: isUnderRotatedSecret,
            isHopeless: request.hasRandomPorts && hasRandomPorts)
        switch history.record(request, ownAttempt: attemptID, allowance: allowance, at: context.now)
        {
        case .outdated:
            return false
        case .sameAttempt:
            running[request.node]?.update(request, ownAttempt: attemptID, at: context.now)
            return false
        case .newAttempt:
            makeRoom(for: request.node, &sockets, &context)
            return running.count < MeetingRequest.replyLimit
                && history.admitMeeting(with: request.node, at: context.now)
        }
    }

    private mutating func makeRoom(
        for node: NodeID, _ sockets: inout ExtraSockets, _ context: inout PathContext
    ) {
        guard let replaced = running[node] == nil ? expendable : node,
            let meeting = running[replaced]
        else { return }
        // Otherwise a stream of new attempts would never reach the limit.
        if meeting.reply != nil {
            history.chargeFailure(
                of: replaced, hasGuessed: meeting.isGuessingPorts, at: context.now)
        }
        abandon(replaced, &sockets, &context)
    }

    /// - Parameter hasPath: whether a path to the node may still work, which then responds first.
    mutating func begin(
        _ request: MeetingRequest, canOpenSockets: Bool, hasPath: Bool, at now: BootInstant
    ) {
        running[request.node] = Meeting(
            request, own: ownRequest, canOpenSockets: canOpenSockets,
            failures: history.failureCount(with: request.node),
            delay: hasPath ? Self.verificationTime : .zero, at: now)
    }

    private mutating func abandon(
        _ node: NodeID, _ sockets: inout ExtraSockets, _ context: inout PathContext
    ) {
        for id in running.removeValue(forKey: node)?.sockets ?? [] { sockets.close(id, &context) }
    }

    // MARK: - Timers

    /// Advances one meeting, and returns its steps.
    ///
    /// - Parameter mayGuess: `false` while port guessing runs outside the meetings.
    mutating func advance(
        with node: NodeID, _ peer: PeerPaths?, mayGuess: Bool, _ sockets: inout ExtraSockets,
        _ context: inout PathContext
    ) -> [MeetingAction] {
        let now = context.now
        guard let meeting = running[node] else { return [] }
        let acceptsRelay = !needDirectPaths.contains(node)
        let yields = meeting.hasHadTurn(at: now) && running.values.contains(where: \.awaitsTurn)
        if peer?.hasResponded(since: meeting.startedAt, acceptsRelay: acceptsRelay) == true {
            history.recordSuccess(with: node)
        } else if meeting.hasExpired(at: now) || yields {
            history.recordFailure(
                meeting.isAnswered ? meeting.failure : nil, with: node,
                hasGuessed: meeting.isGuessingPorts, at: now)
            nextRetry = nextRetry ?? now + Self.retryInterval
        } else {
            let mayGuess = mayGuess && !running.values.contains(where: \.isGuessingPorts)
            return running[node]?.advance(mayGuess: mayGuess, at: now, random: &context.random)
                ?? []
        }
        abandon(node, &sockets, &context)
        return []
    }

    /// Returns the knocks at the unreached machines, if they are due.
    mutating func retryUnreached(among peers: PeerTable<PeerPaths>, at now: BootInstant)
        -> [(node: NodeID, steps: [MeetingAction])]
    {
        guard let nextRetry, nextRetry <= now else { return [] }
        let unreached = history.unreached(at: now).map(\.node)
        self.nextRetry = unreached.isEmpty ? nil : now + Self.retryInterval
        return unreached.filter { running[$0] == nil }.map { node in
            if peers[node]?.hasUsablePath(at: now) == true { history.recordSuccess(with: node) }
            return (
                node, history.endpoints(of: node).filter { !$0.ip.isInternal }.map { .knock($0) }
            )
        }
    }
}
