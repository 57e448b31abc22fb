import MeshBase
import NetAddress

// The paths to a needed member are checked when a probe is due, and up to ten times per second while
// data is sent or a response is pending:
// 1. Timed-out probes count as lost, and other components are notified of broken paths.
// 2. The best path is selected.
// 3. Probes that are due are sent.
// 4. A relay is requested if no path is usable, and hole punching starts if no direct path is.
extension PathFinder {
    /// The check interval while a response is pending.
    static let fastCheckInterval = Duration.milliseconds(100)
    /// The check interval while only the peer is using its extra socket.
    private static let socketInterval = Duration.seconds(30)

    mutating func maintainPaths(to node: NodeID, _ context: inout PathContext) {
        let now = context.now
        guard let keepAliveUntil = peers[node]?.keepAliveUntil else { return }
        guard keepAliveUntil > now else {
            rest(node, &context)
            return
        }
        expireProbes(to: node, &context)
        if peers[node]?.hasUsablePath(at: now) == false { checkStreamsIfIdle(at: now) }
        closeExpiredSocket(of: node, &context)
        selectPath(to: node, &context)
        let due = probeTimes(of: node, at: now).compactMap { $0.due <= now ? $0.address : nil }
        for address in due.sorted() {
            probe(node, at: address, &context)
        }
        sendProofs(to: node, &context)
        if peers[node]?.isProbingStalePath(at: now) == false, !expectsOnLinkPath(to: node, at: now),
            !isAbsent(node) || peers[node]?.hasUsablePath(at: now) == true
        {
            requestRelays(to: node, &context)
            beginGuessing(with: node, at: now)
            beginPunching(to: node, &context)
        }
        let proofs = peers[node]?.proofTimes(at: now) ?? []
        let nextProbe = (probeTimes(of: node, at: now) + proofs).map(\.due).min()
        peers[node]?.scheduleCheck(
            at: now, nextProbe: nextProbe, fastCheckInterval: Self.fastCheckInterval)
        let waitEnd = onLinkWaitEnd(of: node, at: now)
        if now < waitEnd { peers[node]?.check(by: waitEnd) }
    }

    private func probeTimes(of node: NodeID, at now: BootInstant) -> [(
        address: SocketAddress, due: BootInstant
    )] {
        peers[node]?.probeTimes(
            at: now, hasExtraSocket: extraSockets.hasSocket(for: node),
            isOnLink: localEndpoints.isOnLink) ?? []
    }

    /// Whether a path on a local link works, or has only just been tried. Relays and hole punching
    /// would then add load without providing a better path.
    private func expectsOnLinkPath(to node: NodeID, at now: BootInstant) -> Bool {
        guard let peer = peers[node] else { return false }
        if let selected = peer.selected, peer.isUsable(selected, at: now) {
            return localEndpoints.isOnLink(selected) && !isDetour(selected)
        }
        return now < onLinkWaitEnd(of: node, at: now)
    }

    /// The extra time for a member's responses while this node is overloaded. A needless relay costs
    /// less than an outage, so stalled data leaves a probe only about 1.5 times the node's lag.
    private func grace(for node: NodeID, at now: BootInstant) -> Duration {
        peers[node]?.isStalled(at: now) == true ? firstContact.grace / 8 : firstContact.grace
    }

    /// Until when a member's on-link address may still respond.
    private func onLinkWaitEnd(of node: NodeID, at now: BootInstant) -> BootInstant {
        guard let peer = peers[node] else { return .zero }
        if peer.paths.values.allSatisfy({ $0.lastResponse == nil }),
            peer.candidates.contains(where: isOnLink) || peer.paths.keys.contains(where: isOnLink)
        {
            let grace = grace(for: node, at: now)
            return peer.neededSince + .milliseconds(300)
                + firstContact.helloTimeout(grace: grace) * 3 + grace
        }
        if peer.isStalled(at: now) { return .zero }
        // An overloaded node reads a member's addresses long after its certificate.
        if peer.candidates.isEmpty, peer.paths.isEmpty, peer.lastSent == nil {
            return peer.neededSince + firstContact.grace
        }
        // An overloaded node drops responses itself, and would drop relayed ones too.
        guard firstContact.grace > .zero,
            let since = peer.paths.compactMap({ isOnLink($0) ? $1.lastResponse ?? .zero : nil })
                .max()
        else { return .zero }
        return max(since, peer.neededSince) + firstContact.grace
    }

    /// Stops path maintenance for a member that is no longer needed.
    private mutating func rest(_ node: NodeID, _ context: inout PathContext) {
        punching.cancel(node)
        guard extraSockets.hasSocket(for: node),
            peers[node]?.usesExtraSocket(at: context.now) == true
        else {
            peers[node]?.nextCheck = nil
            extraSockets.close(of: node, &context)
            return
        }
        peers[node]?.nextCheck = context.now + Self.socketInterval
    }

    /// Closes a member's extra socket after a failed hole punching attempt.
    private mutating func closeExpiredSocket(of node: NodeID, _ context: inout PathContext) {
        guard extraSockets.isExpired(of: node, at: context.now), !punching.isUnderWay(with: node),
            peers[node]?.usesExtraSocket(at: context.now) == false
        else { return }
        extraSockets.close(of: node, &context)
    }

    private mutating func expireProbes(to node: NodeID, _ context: inout PathContext) {
        let now = context.now
        let selected = peers[node]?.selected
        let grace = grace(for: node, at: now)
        let minimumTimeout =
            firstContact.isCrowded && peers[node]?.isActive(at: now) == false
            ? firstContact.helloTimeout(grace: grace) * 2 : grace / 8
        let affected = peers[node]?.paths.compactMap { address, path in
            path.hasExpiredProbe(at: now) || path.minimumTimeout != minimumTimeout ? address : nil
        }
        for address in affected?.sorted() ?? [] {
            peers[node]?.paths[address]?.minimumTimeout = minimumTimeout
            guard peers[node]?.paths[address]?.expireProbes(at: now) == true else { continue }
            if address == selected { context.act(.pathBroke(node)) }
            if address.isStream { streams.pathBroke(on: address, at: now) }
            if !address.isRelayed { relayPathBroke(to: node, &context) }
            guard address.isDirect,
                // A relay may have been selected already when the path began to lose probes.
                address == selected || selected?.isDirect == false
            else { continue }
            if usesPreferredUplink(address) { uplinks.pathBroke(to: address) }
            checkStreamsIfIdle(at: now)
            punching.pathBroke(to: node)
            relayClient.retryNow(for: node)
            // This node's external address may have changed, and idle paths would report that late.
            for relay in outsideRelays(at: now).prefix(2) where relay != node {
                verify(relay, at: now)
            }
            // The peer may have restarted and no longer know this node.
            if !address.isVirtual { retryHello(to: address.routed, at: now) }
        }
        verifyRelays(to: node, at: now)
    }

    /// Sends one ping. The response makes the path live.
    ///
    /// - Parameter hops: the TTL; `nil` for the default.
    mutating func probe(
        _ node: NodeID, at address: SocketAddress, hops: UInt8? = nil, _ context: inout PathContext
    ) {
        peers[node]?.addPath(address, at: context.now)
        guard peers[node]?.paths[address] != nil else { return }
        let id = context.random.next()
        peers[node]?.paths[address]?.recordProbe(id, at: context.now)
        send(.ping(id: id), to: node, at: address, hops: hops, &context)
    }

    /// Makes a path live after a response to something other than its own probes.
    mutating func validatePath(
        to node: NodeID, at address: SocketAddress, roundTrip: Duration? = nil,
        _ context: inout PathContext
    ) {
        peers[node]?.addPath(address, at: context.now)
        peers[node]?.paths[address]?.validate(at: context.now, roundTrip: roundTrip)
        selectPath(to: node, &context)
    }

    // MARK: - Selection

    mutating func selectPath(to node: NodeID, _ context: inout PathContext) {
        markDetours(of: node, at: context.now)
        guard let best = peers[node]?.bestPath(at: context.now) else {
            return selectUnrelayedPath(to: node, &context)
        }
        select(best.address, best.reason, for: node, &context)
    }

    private mutating func select(
        _ address: SocketAddress, _ reason: PathReason, for node: NodeID,
        _ context: inout PathContext
    ) {
        let former = peers[node]?.selected
        if former != address || reason != .kept { peers[node]?.reason = reason }
        if let former, former.isDirect, !address.isDirect, !isLocal(remote(of: former)),
            peers[node]?.isActive(at: context.now) == true
        {
            peers[node]?.fallbacks.record(at: context.now)
        }
        if former != address {
            peers[node]?.selected = address
            peers[node]?.relaySource = nil
            context.act(.selected(node, address))
        }
        selectUnrelayedPath(to: node, &context)
    }

    // MARK: - Received packets

    /// Handles an authenticated packet from the member at `address`.
    package mutating func recordPacket(
        of node: NodeID, from address: SocketAddress, _ context: inout PathContext
    ) {
        let now = context.now
        let isFollower = localNode > node
        let action = peers[node]?.recordPacket(from: address, isFollower: isFollower, at: now)
        switch action {
        case .select(let reason):
            select(address, reason, for: node, &context)
        case .probe:
            probe(node, at: address, &context)
        case .revalidate(let addresses):
            // An invited node has a tunnel before it can respond to probes.
            if !hasProvenKey(node), peers[node]?.hasUsablePath(at: now) == false {
                select(address, .unvalidated, for: node, &context)
            }
            for address in addresses {
                probe(node, at: address, &context)
            }
            keepAlive(node, candidates: [], for: Self.peerKeepaliveWindow, at: now)
            peers[node]?.check(by: now + Self.fastCheckInterval)
        case nil:
            break
        }
    }

    /// Records when tunnel data was last sent to and received from a member, which sets the probe
    /// rate.
    package mutating func recordTraffic(
        with node: NodeID, sent: BootInstant?, received: BootInstant? = nil
    ) {
        if let received { peers[node]?.lastReceived = received }
        guard let sent, sent > peers[node]?.lastSent ?? .zero else { return }
        // An idle path is not checked between its probes.
        if peers[node]?.isActive(at: sent) == false {
            peers[node]?.activeSince = sent
            if peers[node]?.nextCheck != nil { peers[node]?.check(by: sent) }
        }
        peers[node]?.lastSent = sent
    }

    /// Records the data that must not wait for an overloaded node's grace period.
    ///
    /// - Parameter isQueued: whether packets are waiting for a session with the member.
    package mutating func recordUrgentTraffic(to node: NodeID, sent: BootInstant?, isQueued: Bool) {
        peers[node]?.urgent = (sent, isQueued)
    }

    // MARK: - Keepalive

    /// How long a peer's probe counts as interest: longer than the idle probe interval (27 s).
    static let peerKeepaliveWindow = Duration.seconds(30)
    /// Long enough for a path to validate or break. With more, two nodes would keep each other
    /// probing forever.
    static let validationWindow = Duration.seconds(5)
    /// Beyond this many maintained peers, keepalives are not returned. That many flows give two nodes
    /// in a mesh of 250 a common relay 98 times in 100.
    private static let returnedKeepaliveLimit = 32

    /// Keeps the paths to a member alive for `span`, and adds candidate addresses.
    package mutating func keepAlive(
        _ node: NodeID, candidates: [SocketAddress], for span: Duration = .seconds(60),
        at now: BootInstant
    ) {
        guard var peer = peers[node] else { return }
        peer.keepAlive(for: span, at: now)
        if peer.addCandidates(candidates.filter { !isRoutedThroughMesh($0) }),
            !peer.hasUsableDirectPath(at: now)
        {
            punching.forgetFailures(with: node)
        }
        if peer.nextCheck == nil { peer.nextCheck = now }
        peers[node] = peer
    }

    /// Handles a member's keepalive, which does not validate the path in this direction.
    ///
    /// On the same link, this node revalidates the path only when it is stale, which costs one
    /// exchange per minute. Otherwise both nodes send keepalives, because a NAT or firewall on
    /// either side may expire the flow, and only members with live flows could help to punch a new
    /// hole. A metered member's keepalives replace most of this node's probes.
    mutating func handleKeepalive(
        of node: NodeID, at address: SocketAddress, _ context: inout PathContext
    ) {
        let now = context.now
        peers[node]?.expectProbes(until: now + Self.peerKeepaliveWindow)
        if isMetered(node), peers[node]?.selected == address, address.isDirect {
            peers[node]?.paths[address]?.postponeProbe(at: now)
        }
        if !localEndpoints.isOnLink(address), returnsKeepalives(to: node) {
            keepAlive(node, candidates: [], for: Self.peerKeepaliveWindow, at: now)
        }
        guard let peer = peers[node], !peer.isUsable(address, at: now),
            peer.timeSinceProbe(of: address, at: now) > .milliseconds(90)
        else { return }
        keepAlive(node, candidates: [], for: Self.validationWindow, at: now)
        probe(node, at: address, &context)
    }

    /// Whether to maintain the paths to a member only because that member does. Two nodes that both
    /// do this keep their paths indefinitely.
    func returnsKeepalives(to node: NodeID) -> Bool {
        !hasMeteredUplink && !isMetered(node)
            && peers.scheduledCount <= Self.returnedKeepaliveLimit
    }

    /// Searches for a member at these addresses. A usable path is probed instead, at a tenth of the
    /// cost of a hello.
    ///
    /// - Parameter isForced: always sends hellos, to get the member's current certificate and
    ///   capabilities.
    package mutating func search(
        for node: NodeID, at addresses: [SocketAddress], isForced: Bool, at now: BootInstant
    ) {
        for address in addresses where !address.isVirtual {
            if isForced || peers[node]?.requestProbe(of: address, at: now) != true {
                retryHello(to: address, at: now)
            }
        }
    }

    /// Probes a member's selected and on-link paths now, because a message to it was lost. The member's
    /// own messages would otherwise postpone those probes.
    package mutating func verifyIdlePaths(to node: NodeID, at now: BootInstant) {
        guard let peer = peers[node] else { return }
        for address in peer.paths.keys
        where isOnLink(address) || address == peer.selected && address.isDirect {
            guard peers[node]?.requestProbe(of: address, at: now) == true else { continue }
            keepAlive(node, candidates: [], for: Self.validationWindow, at: now)
        }
    }

    /// Whether the selected path responded in the last five seconds and has lost no probe since.
    package func isConfirmed(_ node: NodeID, at now: BootInstant) -> Bool {
        guard let peer = peers[node], let path = peer.selected.flatMap({ peer.paths[$0] }),
            let answered = path.lastResponse
        else { return false }
        return path.consecutiveLosses == 0 && now - answered < .seconds(5)
    }

    /// Whether no member responds any more. Liveness probes slow down on such a node, which suspects
    /// its own network first.
    package func isIsolated(at now: BootInstant) -> Bool {
        peers.values.allSatisfy { !$0.hasUsablePath(at: now) }
            && peers.values.contains { $0.paths.values.contains(where: \.isBroken) }
    }

    /// Returns the member whose selected path is at `address` and is usable.
    package func member(at address: SocketAddress, now: BootInstant) -> NodeID? {
        peers.filter { _, peer in
            peer.selected.map { $0.routed == address && peer.isUsable($0, at: now) } ?? false
        }.map(\.key).min()
    }

    package func hasUsablePath(to node: NodeID, at now: BootInstant) -> Bool {
        peers[node]?.hasUsablePath(at: now) == true
    }

    package func isRelay(_ node: NodeID) -> Bool {
        (peers[node]?.capabilities ?? 0) & PathCapability.relays != 0
    }

    var hasMeteredUplink: Bool { configuration.capabilities & PathCapability.isMetered != 0 }

    package func isMetered(_ node: NodeID) -> Bool {
        (peers[node]?.capabilities ?? 0) & PathCapability.isMetered != 0
    }

    /// The members that relay for others and are reachable without a relay, lowest RTT first.
    package func relays(at now: BootInstant) -> [NodeID] {
        RelayClient.relays(among: peers, at: now)
    }

    /// The address of the selected path to a member.
    package func address(of node: NodeID) -> SocketAddress? { peers[node]?.selected }
}
