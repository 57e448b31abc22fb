import MeshBase
import NetAddress

// Hole punching uses the main port first. If that fails or a direct path breaks, the node opens an
// extra socket, learns its external address from two members, and sends that to the peer. Port
// guessing is the last resort.
extension PathFinder {
    // MARK: - Punching

    mutating func beginPunching(to node: NodeID, _ context: inout PathContext) {
        let now = context.now
        guard guessing.peer != node, streams.transport == .auto, let peer = peers[node],
            punching.mayBegin(with: node, peer, at: now), isWorthPunching(to: node, at: now)
        else { return }
        guard
            !configuration.canOpenSockets || !punching.needsExtraSocket(for: node)
                || extraSockets.prepare(for: node, &context)
        else {
            peers[node]?.nextCheck = now + Self.socketCheckInterval
            return
        }
        let steps = punching.begin(with: node, peer, at: now)
        execute(steps, with: node, &context)
    }

    /// An attempt can cost 80 kB, so a metered link leaves a short exchange to a relay.
    private func isWorthPunching(to node: NodeID, at now: BootInstant) -> Bool {
        guard hasMeteredUplink || isMetered(node) else { return true }
        return peers[node]?.hasSustainedTraffic(at: now) == true || relays(at: now).isEmpty
    }

    /// The poll interval until an extra socket is usable.
    private static let socketCheckInterval = Duration.milliseconds(50)

    mutating func continuePunching(to node: NodeID, _ context: inout PathContext) {
        guard let peer = peers[node] else { return }
        let steps = punching.advance(node, peer, at: context.now)
        execute(steps, with: node, &context)
    }

    mutating func handle(
        _ request: PathMessage.PunchRequest, of node: NodeID, from source: SocketAddress,
        _ context: inout PathContext
    ) {
        let candidates = request.candidates.filter { !isRoutedThroughMesh($0) }
        let hasNewAddress = peers[node]?.addCandidates(candidates) == true
        keepAlive(node, candidates: [], at: context.now)
        guard streams.transport == .auto, let peer = peers[node] else { return }
        let steps = punching.handle(
            request, from: node, over: source, hasNewAddress: hasNewAddress, peer, at: context.now)
        execute(steps, with: node, &context)
    }

    private mutating func execute(
        _ steps: [HolePunchAction], with node: NodeID, _ context: inout PathContext
    ) {
        let now = context.now
        for step in steps {
            switch step {
            case .request(let isAnswer, let hasOpened, let address):
                let candidates =
                    extraSockets.candidates(for: node, own: localEndpoints.observedIPv4)
                    + localEndpoints.candidates
                let request = PathMessage.PunchRequest(
                    isAnswer: isAnswer, hasOpened: hasOpened, portStep: localEndpoints.portStep,
                    candidates: Array(candidates.prefix(PathMessage.PunchRequest.candidateLimit)))
                send(.punchRequest(request), to: node, at: address, &context)
            case .probe(let target, let hops):
                guard punching.spendProbe(to: target, of: node, at: now, random: &context.random)
                else {
                    continue
                }
                probe(node, at: target, hops: hops, &context)
                for path in failoverPaths(to: target, at: now) {
                    probe(node, at: path, hops: hops, &context)
                }
                guard target.ip.isIPv4, !target.ip.isInternal, extraSockets.isReady(for: node),
                    punching.spendProbe(to: target, of: node, at: now, random: &context.random)
                else { continue }
                probe(node, at: target, fromSocketFor: node, hops: hops, &context)
            case .giveUp:
                punching.backOff(from: node, at: now, random: &context.random)
                peers[node]?.removeSilentPaths()
                extraSockets.close(of: node, &context)
            }
        }
    }

    // MARK: - Extra sockets

    /// Handles a newly opened extra socket: opens the local NAT for it, or queries two members for
    /// its external address.
    mutating func handleOpenSocket(_ id: UInt32, port: UInt16, _ context: inout PathContext) {
        guard !recordMeetingSocket(id, port: port, &context) else { return }
        if let (peer, target) = guessing.recordOpen(id, at: context.now) {
            let ping = PathMessage.ping(id: context.random.next()).encode()
            guard let datagram = wire.seal(ping, for: peer, random: &context.random) else { return }
            let hops = HolePunching.openerTTL
            context.act(.socket(.send(datagram, socket: id, to: target, hops: hops)))
            return
        }
        guard let owner = extraSockets.recordOpen(id, port: port) else {
            extraSockets.close(id, &context)
            return
        }
        let observers = extraSockets.chooseObservers(for: owner, among: peers, at: context.now)
        if observers.isEmpty { context.act(.observeSocket(id)) }
        for (node, address) in observers {
            probe(node, at: address, fromSocketFor: owner, &context)
            // Whatever broke the path may have changed the main port's mapping, too.
            probe(node, at: address, &context)
        }
        peers[owner]?.nextCheck = context.now + Self.socketCheckInterval
    }

    /// Sends one ping from the extra socket for `owner`.
    private mutating func probe(
        _ node: NodeID, at address: SocketAddress, fromSocketFor owner: NodeID, hops: UInt8? = nil,
        _ context: inout PathContext
    ) {
        guard let socket = extraSockets.openSocket(for: owner) else { return }
        let id = context.random.next()
        extraSockets.recordProbe(id, for: owner)
        guard
            let datagram = wire.seal(
                PathMessage.ping(id: id).encode(), for: node, random: &context.random)
        else { return }
        context.act(.socket(.send(datagram, socket: socket, to: address.routed, hops: hops)))
    }

    /// Records the external address of the extra socket for `owner`, who must learn it and open its
    /// NAT before probes are sent from it.
    mutating func recordObserved(
        _ address: SocketAddress, ofSocketFor owner: NodeID, at now: BootInstant
    ) {
        if extraSockets.recordObserved(address, of: owner) { punching.restart(owner, at: now) }
        peers[owner]?.nextCheck = now
    }

    /// The extra socket on which a datagram from this virtual address has arrived.
    package func extraSocket(of address: SocketAddress) -> UInt32? {
        extraSockets.socket(of: address)
    }

    /// Handles the result of ``PathAction/observeSocket(_:)``.
    package mutating func recordObserved(
        _ address: SocketAddress, ofSocket id: UInt32, at now: BootInstant
    ) {
        if let node = meetings.owner(ofSocket: id) {
            meetings.running[node]?.recordExternalPort(address.port, at: now)
        } else if let owner = extraSockets.owner(of: id),
            extraSockets.candidates(for: owner, own: localEndpoints.observedIPv4) != [address],
            !localEndpoints.hasRandomPorts
        {
            recordObserved(address, ofSocketFor: owner, at: now)
        }
    }

    // MARK: - Port guessing

    /// Whether both nodes allow port guessing and only an indirect path works.
    private func mayGuess(with node: NodeID, at now: BootInstant) -> Bool {
        guard let peer = peers[node] else { return false }
        return configuration.capabilities & peer.capabilities & PathCapability.guessesPorts != 0
            && guessing.mayBegin(with: node, at: now) && !peer.hasUsableDirectPath(at: now)
            && peer.hasUsablePath(at: now)
    }

    /// Offers to guess ports when punching failed.
    mutating func beginGuessing(with node: NodeID, at now: BootInstant) {
        guard mayGuess(with: node, at: now), configuration.canOpenSockets,
            localEndpoints.natBehavior == .symmetric, localEndpoints.publicIPv4 != nil,
            punching.hasFailed(with: node), !punching.isUnderWay(with: node)
        else { return }
        guessing.begin(with: node, at: now)
    }

    mutating func guessPorts(_ context: inout PathContext) {
        guard let node = guessing.peer else { return }
        let action = guessing.advance(
            own: localEndpoints.publicIPv4,
            isNeeded: peers[node]?.hasUsableDirectPath(at: context.now) == false, at: context.now,
            random: &context.random)
        switch action {
        case .send(let step, let address):
            send(.portGuessing(step, address), to: node, &context)
        case .guess(let probes):
            for (target, id) in probes {
                send(.ping(id: id), to: node, at: target, &context)
            }
        case .end:
            endGuessing(&context)
        case nil:
            break
        }
    }

    mutating func handle(
        _ step: PathMessage.PortGuessingStep, of node: NodeID, at address: SocketAddress,
        _ context: inout PathContext
    ) {
        let now = context.now
        guard address.ip.isIPv4, address.isUsableCandidate, !address.ip.isInternal,
            !isRoutedThroughMesh(address)
        else { return }
        switch step {
        case .offer:
            // Sequential ports are found by prediction, and two symmetric NATs cannot connect this
            // way.
            guard let own = localEndpoints.publicIPv4, localEndpoints.natBehavior != .symmetric,
                guessing.hasAccepted(node) || mayGuess(with: node, at: now)
            else { return }
            guessing.accept(node, at: now)
            send(.portGuessing(.accept, own), to: node, &context)
        case .accept:
            guard guessing.handleAcceptance(by: node, at: address, now) else { return }
            for _ in 0..<PortGuessing.socketCount {
                guard let id = extraSockets.reserve(for: node, random: &context.random) else {
                    continue
                }
                guessing.addSocket(id)
                context.act(.socket(.openSocket(id)))
            }
        case .ready:
            guessing.handleReadiness(of: node, at: address, now)
        }
    }

    /// Ends port guessing when a direct path responds, keeping the socket that the path uses.
    mutating func finishGuessing(
        with node: NodeID, through address: SocketAddress, _ context: inout PathContext
    ) {
        guard guessing.peer == node else { return }
        if let id = extraSockets.socket(of: address), guessing.releaseSocket(id) {
            extraSockets.adopt(id, for: node, &context)
        }
        endGuessing(&context)
    }

    mutating func endGuessing(_ context: inout PathContext) {
        guard let node = guessing.peer else { return }
        for id in guessing.end(at: context.now) { extraSockets.close(id, &context) }
        if peers[node] == nil { guessing.remove(node) }
    }
}
