import MeshBase
import NetAddress

/// First contact through two NATs. The caller carries each ``PathAction/signal(_:)`` to the other nodes.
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
        meetings.hasRandomPorts = hasRandomPorts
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
    package var isBehindCarrier: Bool { meetings.ownRequest.isBehindCarrier }

    package func unreachedMachines(at now: BootInstant) -> [UnreachedMachine] {
        meetings.history.unreached(at: now)
    }

    /// The addresses of the nodes that have replied, and that this node is punching to.
    package var answeredMeetings: [IPAddress] {
        meetings.running.sorted { $0.key < $1.key }.filter(\.value.isAnswered)
            .compactMap(\.value.request.endpoints.first?.ip)
    }

    package var isBusyWithMeetings: Bool { meetings.isBusy }

    // MARK: - Requests

    /// Asks every node that has no path to this one to punch, also if an earlier attempt has failed.
    ///
    /// - Parameter members: the online members that lack a path to this node although it is needed.
    package mutating func requestMeetings(
        seeking members: Set<NodeID>, _ context: inout PathContext
    ) {
        meetings.restart(
            seeking: members, isAlone: outsideRelays(at: context.now).isEmpty, &extraSockets,
            &context)
    }

    /// Handles another node's request. It proves only that its writer knows a discovery secret.
    package mutating func receive(
        _ received: MeetingRequest, isUnderRotatedSecret: Bool, _ context: inout PathContext
    ) {
        var request = received
        request.endpoints.removeAll { isRoutedThroughMesh($0) || localEndpoints.local.contains($0) }
        let node = request.node
        guard node != localNode, !request.endpoints.isEmpty, clones.quietUntil == nil,
            meetings.receive(
                request, isUnderRotatedSecret: isUnderRotatedSecret, &extraSockets, &context)
        else { return }
        // The node may be asking for another one, or its address may have changed.
        if let path = peers[node]?.selected { probe(node, at: path, &context) }
        meetings.begin(
            request, canOpenSockets: configuration.canOpenSockets,
            hasPath: hasUsablePath(to: node, at: context.now), at: context.now)
    }

    // MARK: - Timers

    mutating func advanceMeetings(_ context: inout PathContext) {
        let now = context.now
        guard let due = meetings.deadline, due <= now else { return }
        for node in meetings.running.filter({ $1.nextStep <= now }).keys.sorted() {
            let steps = meetings.advance(
                with: node, peers[node], mayGuess: guessing.peer == nil, &extraSockets, &context)
            execute(steps, meeting: node, &context)
        }
        for node in meetings.arrivals.filter({ $1.nextCheck <= now }).keys.sorted() {
            meetings.checkArrival(of: node, peers[node], &extraSockets, &context)
        }
        for (node, steps) in meetings.retryUnreached(among: peers, at: now) {
            execute(steps, meeting: node, &context)
        }
    }

    private mutating func execute(
        _ steps: [MeetingAction], meeting node: NodeID, _ context: inout PathContext
    ) {
        for step in steps {
            switch step {
            case .knock(let target, let socket, let isOpener):
                inbound.recordContact(with: target.ip, at: context.now)
                let datagram = meetings.knock(for: node, &wire, random: &context.random)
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
                context.act(.signal(meetings.ownRequest))
            }
        }
    }

    /// - Returns: whether the socket belongs to a meeting.
    mutating func recordMeetingSocket(_ id: UInt32, port: UInt16, _ context: inout PathContext)
        -> Bool
    {
        guard let node = meetings.owner(ofSocket: id) else { return false }
        meetings.running[node]?.recordOpen(id, port: port, at: context.now)
        if meetings.running[node]?.needsExternalPort == true { context.act(.observeSocket(id)) }
        return true
    }

    /// Sends hellos on the path on which the knock or hello of an expected node has arrived.
    mutating func recordArrival(of node: NodeID, from source: SocketAddress, at now: BootInstant) {
        guard meetings.recordArrival(of: node, from: source, at: now) else { return }
        // Earlier hellos to this address may have backed off.
        firstContact.remove(source)
        addTarget(source, source: .lan, at: now)
    }
}
