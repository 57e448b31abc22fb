import MeshBase
import NetAddress

// The paths to a member that is needed are looked at every second, and ten times a second while an answer
// is awaited:
//   1. probes without an answer count as lost; a path that broke concerns other parts, too
//   2. the best path is selected
//   3. the paths are probed that are due
//   4. without a usable path a relay is asked, without a direct one holes are punched
extension PathFinder {
    /// While an answer is awaited.
    static let eagerInterval = Duration.milliseconds(100)
    /// While only the peer uses the extra socket that is open for it.
    private static let socketInterval = Duration.seconds(30)

    mutating func maintainPaths(
        to node: NodeID, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        guard let peer = peers[node] else { return }
        guard peer.keepAliveUntil > now else {
            rest(node, at: now, into: &actions)
            return
        }
        expireProbes(to: node, at: now)
        if peers[node]?.hasUsablePath(at: now) == false { checkStreamsIfIdle(at: now) }
        closeLeftOverSocket(of: node, at: now, into: &actions)
        selectPath(to: node, at: now, into: &actions)
        let due = peers[node]?.dueProbes(
            at: now, hasExtraSocket: extraSockets.hasSocket(for: node),
            isOnLink: ownAddresses.isOnLink)
        for address in due ?? [] {
            probe(node, at: address, now: now, random: &random, into: &actions)
        }
        if peers[node]?.isProbingStalePath(at: now) == false {
            requestRelays(to: node, at: now, random: &random, into: &actions)
            beginGuessing(with: node, at: now)
            beginPunching(to: node, at: now, random: &random, into: &actions)
        }
        peers[node]?.scheduleCheck(at: now, eagerInterval: Self.eagerInterval)
    }

    /// Ends what is there for a member that nobody needs any more.
    private mutating func rest(
        _ node: NodeID, at now: BootInstant, into actions: inout [PathAction]
    ) {
        punching.cancel(node)
        guard extraSockets.hasSocket(for: node), peers[node]?.usesExtraSocket(at: now) == true
        else {
            peers[node]?.nextCheck = nil
            extraSockets.close(of: node, into: &actions)
            return
        }
        peers[node]?.nextCheck = now + Self.socketInterval
    }

    /// Closes the extra socket of a member after an attempt to punch holes that failed.
    private mutating func closeLeftOverSocket(
        of node: NodeID, at now: BootInstant, into actions: inout [PathAction]
    ) {
        guard extraSockets.isLeftOver(of: node, at: now), !punching.isUnderWay(with: node),
            peers[node]?.usesExtraSocket(at: now) == false
        else { return }
        extraSockets.close(of: node, into: &actions)
    }

    private mutating func expireProbes(to node: NodeID, at now: BootInstant) {
        guard let peer = peers[node] else { return }
        for address in peer.paths.keys {
            guard peers[node]?.paths[address]?.expireProbes(at: now) == true, address.isDirect,
                // In doubt a relay may be selected already.
                address == peer.selected || peer.selected?.isDirect == false
            else { continue }
            punching.pathBroke(to: node)
            relayClient.hurry(for: node)
            // The peer may have started anew and not remember this node.
            if !address.isVirtual { retryHello(to: address, at: now) }
        }
    }

    /// Sends one ping; the answer makes the path live.
    ///
    /// - Parameter hops: how far the ping may go; anywhere if `nil`.
    mutating func probe(
        _ node: NodeID, at address: SocketAddress, hops: UInt8? = nil, now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        peers[node]?.addPath(address, at: now)
        guard peers[node]?.paths[address] != nil else { return }
        let id = random.next()
        peers[node]?.paths[address]?.recordProbe(id, at: now)
        send(.ping(id: id), to: node, at: address, hops: hops, random: &random, into: &actions)
    }

    /// Makes a path live that answered something else than its own probes.
    mutating func validatePath(
        to node: NodeID, at address: SocketAddress, roundTrip: Duration? = nil, now: BootInstant,
        into actions: inout [PathAction]
    ) {
        peers[node]?.addPath(address, at: now)
        peers[node]?.paths[address]?.validate(at: now, roundTrip: roundTrip)
        selectPath(to: node, at: now, into: &actions)
    }

    // MARK: - Selection

    mutating func selectPath(
        to node: NodeID, at now: BootInstant, into actions: inout [PathAction]
    ) {
        guard let best = peers[node]?.bestPath(at: now) else { return }
        select(best.address, best.reason, for: node, into: &actions)
    }

    private mutating func select(
        _ address: SocketAddress, _ reason: PathReason, for node: NodeID,
        into actions: inout [PathAction]
    ) {
        let former = peers[node]?.selected
        if former != address || reason != .kept { peers[node]?.reason = reason }
        guard former != address else { return }
        peers[node]?.selected = address
        actions.append(.selected(node, address))
        if relayServer.serves(node) || relayClient.uses(node) { actions.append(.channelsChanged) }
    }

    // MARK: - What packets say about paths

    /// Handles that an authenticated packet of the member came from `address`.
    package mutating func recordPacket(
        of node: NodeID, from address: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        let isFollower = localNode > node
        let action = peers[node]?.recordPacket(from: address, isFollower: isFollower, at: now)
        switch action {
        case .select(let reason):
            select(address, reason, for: node, into: &actions)
        case .probe:
            probe(node, at: address, now: now, random: &random, into: &actions)
        case .revalidate(let addresses):
            for address in addresses {
                probe(node, at: address, now: now, random: &random, into: &actions)
            }
            keepAlive(node, candidates: [], for: Self.peerInterest, at: now)
            peers[node]?.check(by: now + Self.eagerInterval)
        case nil:
            break
        }
    }

    /// Records when tunnel data last went to and came from a member; it decides how often paths are
    /// probed.
    package mutating func recordTraffic(
        with node: NodeID, sent: BootInstant?, received: BootInstant?
    ) {
        peers[node]?.lastSent = sent
        peers[node]?.lastReceived = received
    }

    // MARK: - Who needs a member

    /// As long as the other end probes: more than from one probe of an idle path to the next (27 s).
    private static let peerInterest = Duration.seconds(30)
    /// For a path to prove itself or break. Two ends that kept each other interested for longer would never
    /// come to rest.
    private static let briefInterest = Duration.seconds(5)

    /// Keeps the paths to a member alive for a while, and names addresses where it may be.
    package mutating func keepAlive(
        _ node: NodeID, candidates: [SocketAddress], for span: Duration = .seconds(60),
        at now: BootInstant
    ) {
        guard var peer = peers[node] else { return }
        peer.keepAlive(until: now + span)
        if peer.addCandidates(candidates.filter { !leadsThroughMesh($0) }),
            !peer.hasUsableDirectPath(at: now)
        {
            punching.forgetFailures(with: node)
        }
        if peer.nextCheck == nil { peer.nextCheck = now }
        peers[node] = peer
    }

    /// Handles that a member keeps its path to this node alive, which proves nothing here. On one link this
    /// end validates it again when it is stale, which takes one exchange in a minute. Elsewhere a NAT or
    /// firewall of either end may forget the flow, and then only members whose flows were kept could help to
    /// punch a new hole: both ends keep such a path alive.
    mutating func handleKeepalive(
        of node: NodeID, at address: SocketAddress, now: BootInstant,
        random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        peers[node]?.expectProbes(until: now + Self.peerInterest)
        if !ownAddresses.isOnLink(address) {
            keepAlive(node, candidates: [], for: Self.peerInterest, at: now)
        }
        guard let peer = peers[node], !peer.isUsable(address, at: now),
            peer.sinceProbe(of: address, at: now) > .milliseconds(90)
        else { return }
        keepAlive(node, candidates: [], for: Self.briefInterest, at: now)
        probe(node, at: address, now: now, random: &random, into: &actions)
    }

    /// Has a member looked for at these addresses. Where a path is usable it is probed, which costs a tenth
    /// of a hello.
    ///
    /// - Parameter isForced: sends hellos there, too, to hear what the member says of itself.
    package mutating func search(
        for node: NodeID, at addresses: [SocketAddress], isForced: Bool, at now: BootInstant
    ) {
        for address in addresses where !address.isVirtual {
            if isForced || peers[node]?.requestProbe(of: address, at: now) != true {
                retryHello(to: address, at: now)
            }
        }
    }

    /// Whether the selected path answered a moment ago, and everything since.
    package func isConfirmed(_ node: NodeID, at now: BootInstant) -> Bool {
        guard let peer = peers[node], let path = peer.selected.flatMap({ peer.paths[$0] }),
            let answered = path.lastAnswer
        else { return false }
        return path.lostInARow == 0 && now - answered < .seconds(5)
    }

    /// The address of the selected path to a member.
    package func address(of node: NodeID) -> SocketAddress? { peers[node]?.selected }

    // MARK: - Changes of the network

    /// Handles other addresses of this machine's own networks.
    package mutating func networkChanged(
        local: [SocketAddress], at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [PathAction]
    ) {
        guard local != ownAddresses.local else { return }
        ownAddresses.local = local
        defaultRouteChanged(at: now, random: &random, into: &actions)
    }

    /// Handles that packets leave this machine elsewhere, so that others see it elsewhere.
    package mutating func defaultRouteChanged(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        ownAddresses.forgetObserved()
        revalidateAllPaths(at: now, random: &random, into: &actions)
    }

    /// Probes every usable path to a member that is needed, and begins anew whatever had failed.
    mutating func revalidateAllPaths(
        at now: BootInstant, random: inout SeededGenerator, into actions: inout [PathAction]
    ) {
        endGuessing(at: now, into: &actions)
        guessing.forgetHistory()
        for node in peers.keys.sorted() {
            guard let peer = peers[node], peer.isNeeded(at: now) else { continue }
            punching.cancel(node)
            punching.forgetFailures(with: node)
            relayClient.hurry(for: node)
            peers[node]?.keepAlive(until: now + Self.peerInterest)
            peers[node]?.nextCheck = now + Self.eagerInterval
            for address in peer.paths.keys.sorted() where peer.isUsable(address, at: now) {
                probe(node, at: address, now: now, random: &random, into: &actions)
            }
        }
        firstContact.hurry(at: now)
        if !firstContact.isEmpty { checkStreamsIfIdle(at: now) }
    }
}
