import MeshBase
import NetAddress

// First contact through two NATs. The caller carries each ``PathAction/signal(_:)`` to the other nodes,
// and a ``Meeting`` with each of them sends knocks. A knock only shows where a hello will get through:
//
//     size  field
//     8     prefix of the sender's node ID
//     8     prefix of the receiver's node ID
extension PathFinder {
    /// Sets what the DHT has found out about this node.
    ///
    /// - Parameter endpoints: where other nodes may reach this one, likeliest first.
    package mutating func setDiscovered(
        _ external: SocketAddress?, hasRandomPorts: Bool, endpoints: [SocketAddress],
        _ context: inout PathContext
    ) {
        let others = endpoints.filter { $0 != external && $0.isUsableCandidate }
        meetings.endpoints = Array(
            ([external].compactMap(\.self) + others).prefix(MeetingRequest.endpointLimit))
        localEndpoints.hasRandomPorts = hasRandomPorts
        let former = localEndpoints.discovered
        guard external != former else { return }
        localEndpoints.discovered = external
        let isKnown = localEndpoints.observed.contains { $0.ip == external?.ip }
        if former != nil, former?.ip != external?.ip { inbound.forgetProof() }
        if former == nil || former?.ip == external?.ip || isKnown {
            repeatPunchRequests(&context)
        } else {
            defaultRouteChanged(&context)
        }
    }

    package var hasRandomPorts: Bool { localEndpoints.hasRandomPorts }

    package mutating func setMeetingsGuessPorts(_ isAllowed: Bool) {
        meetings.guessesPorts = isAllowed
    }

    /// Sets the nodes whose meetings go on although a relayed path responds.
    package mutating func setNeedDirectPaths(_ nodes: Set<NodeID>) {
        meetings.needDirectPaths = nodes
    }

    /// See ``UnreachedMachine/isBehindCarrier``.
    package var isBehindCarrier: Bool { ownRequest.isBehindCarrier }

    package func unreachedMachines(at now: BootInstant) -> [UnreachedMachine] {
        meetings.history.unreached(at: now)
    }

    /// The addresses of the nodes that have replied, and that this node is punching to.
    package var answeredMeetings: [IPAddress] {
        meetings.running.sorted { $0.key < $1.key }.filter(\.value.isAnswered)
            .compactMap(\.value.request.endpoints.first?.ip)
    }

    // MARK: - Requests

    /// Asks every node that has no path to this one to punch, also if an earlier attempt has failed.
    ///
    /// - Parameter members: the online members that lack a path to this node although it is needed.
    package mutating func requestMeetings(
        seeking members: Set<NodeID>, _ context: inout PathContext
    ) {
        for node in meetings.running.keys.sorted() { abandonMeeting(with: node, &context) }
        meetings.attemptID = UInt32.random(in: 1...UInt32.max, using: &context.random)
        meetings.history.expectReplies(
            seeking: members, isAlone: outsideRelays(at: context.now).isEmpty, at: context.now)
        context.act(.signal(ownRequest))
    }

    private var ownRequest: MeetingRequest {
        meetings.request(of: localNode, hasRandomPorts: localEndpoints.hasRandomPorts)
    }

    /// Handles another node's request. It proves only that its writer knows a discovery secret.
    package mutating func receive(
        _ received: MeetingRequest, isUnderRotatedSecret: Bool, _ context: inout PathContext
    ) {
        var request = received
        request.endpoints.removeAll { isRoutedThroughMesh($0) || localEndpoints.local.contains($0) }
        let node = request.node
        guard node != localNode, !request.endpoints.isEmpty, clones.quietUntil == nil else {
            return
        }
        if meetings.attemptID == 0 {
            meetings.attemptID = UInt32.random(in: 1...UInt32.max, using: &context.random)
        }
        let allowance = MeetingHistory.Allowance(
            isUnderRotatedSecret: isUnderRotatedSecret,
            isHopeless: request.hasRandomPorts && localEndpoints.hasRandomPorts)
        switch meetings.history.record(
            request, ownAttempt: meetings.attemptID, allowance: allowance,
            at: context.now)
        {
        case .outdated:
            break
        case .sameAttempt:
            meetings.running[node]?.update(request, ownAttempt: meetings.attemptID, at: context.now)
        case .newAttempt:
            beginMeeting(request, &context)
        }
    }

    private mutating func beginMeeting(_ request: MeetingRequest, _ context: inout PathContext) {
        let now = context.now
        let node = request.node
        for replaced in [node, meetings.running[node] == nil ? meetings.expendable : nil] {
            guard let replaced, let meeting = meetings.running[replaced] else { continue }
            // Otherwise a stream of new attempts would never reach the limit.
            if meeting.reply != nil {
                meetings.history.chargeFailure(
                    of: replaced, hasGuessed: meeting.isGuessingPorts, at: now)
            }
            abandonMeeting(with: replaced, &context)
        }
        guard meetings.running.count < MeetingRequest.replyLimit,
            meetings.history.admitMeeting(with: node, at: now)
        else { return }
        // The node may be asking for another one, or its address may have changed.
        let path = peers[node]?.selected
        if let path { probe(node, at: path, &context) }
        meetings.running[node] = Meeting(
            request, own: ownRequest, canOpenSockets: configuration.canOpenSockets,
            failures: meetings.history.failureCount(with: node),
            delay: hasUsablePath(to: node, at: now) ? Meetings.verificationTime : .zero, at: now)
    }

    private mutating func abandonMeeting(with node: NodeID, _ context: inout PathContext) {
        for id in meetings.running.removeValue(forKey: node)?.sockets ?? [] {
            extraSockets.close(id, &context)
        }
    }

    // MARK: - Timers

    mutating func advanceMeetings(_ context: inout PathContext) {
        let now = context.now
        guard let due = meetings.deadline, due <= now else { return }
        for node in meetings.running.filter({ $1.nextStep <= now }).keys.sorted() {
            advanceMeeting(with: node, &context)
        }
        for node in meetings.arrivals.filter({ $1.nextCheck <= now }).keys.sorted() {
            checkArrival(of: node, &context)
        }
        guard let retry = meetings.nextRetry, retry <= now else { return }
        let unreached = meetings.history.unreached(at: now).map(\.node)
        meetings.nextRetry = unreached.isEmpty ? nil : now + Meetings.retryInterval
        for node in unreached where meetings.running[node] == nil {
            if hasUsablePath(to: node, at: now) { meetings.history.recordSuccess(with: node) }
            let steps = meetings.history.endpoints(of: node).filter { !$0.ip.isInternal }
                .map { MeetingAction.knock($0) }
            execute(steps, meeting: node, &context)
        }
    }

    private mutating func advanceMeeting(with node: NodeID, _ context: inout PathContext) {
        let now = context.now
        guard var meeting = meetings.running[node] else { return }
        let acceptsRelay = !meetings.needDirectPaths.contains(node)
        if hasResponded(node, since: meeting.startedAt, acceptsRelay: acceptsRelay) {
            meetings.history.recordSuccess(with: node)
            return abandonMeeting(with: node, &context)
        }
        let yields =
            meeting.hasHadTurn(at: now) && meetings.running.values.contains(where: \.awaitsTurn)
        guard !meeting.hasExpired(at: now), !yields else {
            meetings.history.recordFailure(
                meeting.isAnswered ? meeting.failure : nil, with: node,
                hasGuessed: meeting.isGuessingPorts, at: now)
            meetings.nextRetry = meetings.nextRetry ?? now + Meetings.retryInterval
            return abandonMeeting(with: node, &context)
        }
        let mayGuess =
            guessing.peer == nil && !meetings.running.values.contains(where: \.isGuessingPorts)
        let steps = meeting.advance(mayGuess: mayGuess, at: now, random: &context.random)
        meetings.running[node] = meeting
        execute(steps, meeting: node, &context)
    }

    private func hasResponded(_ node: NodeID, since time: BootInstant, acceptsRelay: Bool) -> Bool {
        peers[node]?.paths.contains { address, path in
            (acceptsRelay || !address.isRelayed) && path.lastResponse ?? .zero > time
        } ?? false
    }

    private mutating func execute(
        _ steps: [MeetingAction], meeting node: NodeID, _ context: inout PathContext
    ) {
        for step in steps {
            switch step {
            case .knock(let target, let socket, let isOpener):
                inbound.recordContact(with: target.ip, at: context.now)
                let datagram = knock(for: node, random: &context.random)
                let hops = isOpener ? HolePunching.openerTTL : nil
                if let socket {
                    context.act(.socket(.send(datagram, socket: socket, to: target, hops: hops)))
                } else if let hops {
                    context.act(.sendWithTTL(datagram, to: target, hops: hops))
                } else {
                    context.act(.send(datagram, to: target))
                }
            case .openSockets(let count):
                for _ in 0..<count {
                    guard let id = extraSockets.reserve(for: node, random: &context.random) else {
                        continue
                    }
                    meetings.running[node]?.addSocket(id)
                    context.act(.socket(.openSocket(id)))
                }
            case .reply:
                context.act(.signal(ownRequest))
            }
        }
    }

    /// - Returns: whether the socket belongs to a meeting.
    mutating func recordMeetingSocket(_ id: UInt32, port: UInt16, _ context: inout PathContext)
        -> Bool
    {
        guard let node = meetings.running.first(where: { $1.sockets.contains(id) })?.key else {
            return false
        }
        meetings.running[node]?.recordOpen(id, port: port, at: context.now)
        if meetings.running[node]?.needsExternalPort == true { context.act(.observeSocket(id)) }
        return true
    }

    // MARK: - Knocks

    private mutating func knock(for node: NodeID, random: inout SeededGenerator) -> [UInt8] {
        var writer = ByteWriter(capacity: 16)
        writer.write(localNode.bytes.prefix64)
        writer.write(node.bytes.prefix64)
        return wire.sealContact(.knock, writer.bytes, as: "knock", random: &random)
    }

    mutating func receiveKnock(
        _ datagram: [UInt8], from source: SocketAddress, at now: BootInstant
    ) throws(PathDropReason) {
        guard let body = configuration.keys.openContact(datagram) else { throw .unauthenticated }
        var reader = ByteReader(body)
        guard let sender = try? reader.readUInt64(), let receiver = try? reader.readUInt64() else {
            throw .malformed
        }
        guard receiver == localNode.bytes.prefix64,
            let node = meetings.expectedNode(withTag: sender, at: now)
        else { throw .unexpected }
        recordArrival(of: node, from: source, at: now)
    }

    /// Ends the punching for a node whose knock or hello has arrived, and sends hellos on that path.
    mutating func recordArrival(of node: NodeID, from source: SocketAddress, at now: BootInstant) {
        guard source.isDirect, meetings.expectedNode(withTag: node.bytes.prefix64, at: now) == node
        else { return }
        let meeting = meetings.running.removeValue(forKey: node)
        if meeting != nil || meetings.arrivals[node] == nil {
            meetings.arrivals[node] = Meetings.Arrival(
                startedAt: meeting?.startedAt ?? now, hasGuessed: meeting?.isGuessingPorts ?? false,
                sockets: (meetings.arrivals[node]?.sockets ?? []) + (meeting?.sockets ?? []),
                nextCheck: now + Meetings.arrivalCheckInterval)
            meetings.history.recordArrival(of: node)
        }
        guard let sources = meetings.arrivals[node]?.sources, !sources.contains(source),
            sources.count < Meetings.sourceLimit
        else { return }
        meetings.arrivals[node]?.sources.append(source)
        // Earlier hellos to this address may have backed off.
        firstContact.remove(source)
        addTarget(source, source: .lan, at: now)
    }

    /// Closes the sockets that no datagram has arrived on, and hands the one that works to its peer.
    private mutating func checkArrival(of node: NodeID, _ context: inout PathContext) {
        meetings.arrivals[node]?.nextCheck = context.now + Meetings.arrivalCheckInterval
        guard let arrival = meetings.arrivals[node] else { return }
        let isConnected = hasResponded(node, since: arrival.startedAt, acceptsRelay: false)
        let isOver = isConnected || context.now - arrival.startedAt >= Meetings.arrivalLifetime
        let paths = isOver ? [unrelayedAddress(of: node)].compactMap(\.self) : arrival.sources
        let used = paths.compactMap(extraSockets.socket(of:)).filter(arrival.sockets.contains)
        // The event that names a flow's socket can arrive after the flow's first datagram.
        guard isOver || !used.isEmpty || !paths.contains(where: \.isExtraSocket) else { return }
        for id in arrival.sockets where !used.contains(id) {
            extraSockets.close(id, &context)
        }
        meetings.arrivals[node]?.sockets.removeAll { !used.contains($0) }
        guard isOver else { return }
        meetings.arrivals[node] = nil
        for id in used { extraSockets.adopt(id, for: node, &context) }
        guard !isConnected else { return meetings.history.recordSuccess(with: node) }
        meetings.history.recordFailure(
            nil, with: node, hasGuessed: arrival.hasGuessed, at: context.now)
    }
}
