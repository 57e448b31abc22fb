import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// The path that packets to a member take.
struct SelectedPath: Sendable {
    /// A real address, or a virtual one that represents a relay, a stream or an extra port.
    let address: SocketAddress
    /// The real address that `address` resolves to.
    let remote: SocketAddress
}

/// Feeds addresses to the path finder and applies its results.
extension Reachability {
    mutating func apply(_ results: [PathAction], _ context: inout StepContext) {
        for result in results {
            switch result {
            case .send(let datagram, let target):
                send(datagram, to: target, &context)
            case .sendWithTTL(let datagram, let target, let hops):
                context.act(.sendWithTTL(datagram, to: target, hops: hops))
            case .socket(let command):
                context.act(.socket(command))
            case .resolveConfigured:
                context.act(.resolvePeers)
            case .signal(let request):
                publish(request, &context)
            case .observeSocket(let id):
                observeSocket(id, &context)
            case .channelsChanged:
                context.revisions.channels &+= 1
            case .introduced(let introduction):
                if let certificate = try? MembershipCertificate(decoding: introduction.credential) {
                    context.emit(.certificateFound(certificate, isHeard: true))
                }
                context.emit(.introduced(introduction))
            case .rejected(let bytes, let source):
                guard let certificate = try? MembershipCertificate(decoding: bytes) else { break }
                let address = paths.remote(of: source)
                context.emit(.nodeRejected(certificate, at: address.isVirtual ? nil : address))
            case .selected, .pathLost, .pathBroke, .pathRecovered, .helloRejected, .welcomeRejected,
                .joinNotice, .keyProven, .restarted, .message, .pathFiltered, .probeTunnel:
                context.emit(.path(result))
            case .dropped(let reason):
                context.drop("envelope \(reason.rawValue)")
            }
        }
    }

    // MARK: - Time

    /// Emits `pathTimersDue` if a path timer has expired.
    func checkPathTimers(_ context: inout StepContext) {
        if context.isDue(paths.deadline) { context.emit(.pathTimersDue) }
    }

    /// Updates every path that is due, based on its recent traffic.
    mutating func runPathTimers(
        among members: [NodeID: Member], grace: Duration, _ context: inout StepContext
    ) {
        let now = context.now.boot
        let isCrowded = isLinkCrowded || !isFullMesh
        for member in paths.membersDue(at: now) {
            let found = members[member]
            recordActivity(of: member, found)
            // Responses to control frames are as late as those to probes when a large site starts.
            paths.recordUrgentTraffic(
                to: member, sent: isCrowded ? found?.latest(\.lastPacketSent) : found?.lastDemand,
                isQueued: found?.hasQueuedPackets == true)
        }
        paths.setCrowded(isCrowded)
        paths.setGrace(grace)
        let results = context.run { paths.timeout(&$0) }
        apply(results, &context)
    }

    private mutating func recordActivity(of member: NodeID, _ found: Member?) {
        guard let found, found.sending != nil else { return }
        paths.recordTraffic(with: member, sent: found.lastDemand, received: found.lastReply)
    }

    // MARK: - Members

    /// Searches for a member at all candidate addresses.
    ///
    /// - Parameter isForced: requests a new introduction even where the member responds.
    mutating func search(
        for member: NodeID, at addresses: [SocketAddress], isForced: Bool,
        _ context: inout StepContext
    ) {
        let now = context.now.boot
        paths.keepAlive(member, candidates: addresses, at: now)
        paths.search(for: member, at: addresses, isForced: isForced, at: now)
        context.emit(.pathTimersDue)
    }

    /// Searches for a member and for its home relay.
    mutating func search(
        for member: NodeID, among members: [NodeID: Member], isForced: Bool, hint: SocketAddress?,
        _ context: inout StepContext
    ) {
        guard let found = members[member] else { return }
        if hint == nil, !found.hasQueuedTraffic, paths.isAbsent(member) {
            paths.searchForAbsentMember(at: found.candidates, now: context.now.boot)
            return context.emit(.pathTimersDue)
        }
        let addresses = found.candidates + (hint.map { [$0] } ?? [])
        search(for: member, at: addresses, isForced: isForced || found.suites == nil, &context)
        paths.setHomeRelay(found.facts.anyHomeRelay, of: member)
        guard !paths.isAbsent(member), let id = found.facts.anyHomeRelay, let relay = members[id],
            relay.isPresent
        else { return }
        // A metered member is slow to respond on any other path.
        let now = context.now.boot
        let isNeeded =
            found.isPresent && !paths.hasUsablePath(to: member, at: now)
            && !paths.hasUnrelayedPath(to: id, at: now)
            && !found.candidates.contains(where: paths.isOnLink)
        guard isNeeded || found.facts.homeRelay != nil else { return }
        search(for: id, at: relay.candidates, isForced: relay.suites == nil, &context)
    }

    /// Accepts a welcome whose sender has become a member.
    mutating func accept(_ welcome: RejectedContact, _ context: inout StepContext) {
        let results = context.run { paths.accept(welcome, &$0) }
        apply(results, &context)
    }

    mutating func send(
        _ notice: JoinNotice, for hello: RejectedContact, _ context: inout StepContext
    ) {
        let results = context.run { paths.send(notice, for: hello, &$0) }
        apply(results, &context)
    }

    /// Handles an authenticated tunnel packet from a member at `address`.
    mutating func tunnelPacketReceived(
        _ member: NodeID, from address: SocketAddress, _ found: Member?,
        _ context: inout StepContext
    ) {
        recordActivity(of: member, found)
        let results = context.run { paths.recordPacket(of: member, from: address, &$0) }
        apply(results, &context)
    }

    /// Handles the response to a probe inside a member's tunnel.
    mutating func tunnelResponded(_ member: NodeID, to id: UInt32, _ context: inout StepContext) {
        let results = context.run { paths.tunnelResponded(member, to: id, &$0) }
        apply(results, &context)
    }

    /// Returns the current path to a member.
    func selectedPath(to member: NodeID) -> SelectedPath? {
        paths.address(of: member).map {
            SelectedPath(address: $0, remote: paths.remote(of: $0))
        }
    }

    /// Keeps the paths to a member alive while data is sent to it, and probes them more often.
    mutating func dataSent(to member: NodeID, _ found: Member, at now: BootInstant) {
        paths.keepAlive(member, candidates: found.record?.endpoints ?? [], at: now)
        recordActivity(of: member, found)
    }

    /// Keeps the paths to the configured peers alive, because they may be the only relays that all
    /// members share. Contact stops instead if either end is metered.
    mutating func maintainConfiguredPaths(_ peering: Peering, at now: BootInstant) {
        meteredPeers = configured.peers.intersection(
            peering.metering.meteredEndpoints(in: peering.known, paths, at: now))
        for address in configured.peers.sorted() {
            if isPaused(address) {
                paths.pauseConfigured(address)
            } else {
                paths.resumeConfigured(address, at: now)
            }
        }
        for member in paths.configuredMembers(at: now) {
            paths.keepAlive(member, candidates: [], at: now)
        }
    }

    /// Sends a message to a member outside of its tunnel.
    mutating func sendMessage(
        _ body: [UInt8], to member: NodeID, _ context: inout StepContext
    ) {
        let results = context.run { paths.send(body, to: member, &$0) }
        apply(results, &context)
    }

    /// Accepts messages from a certificate's holder, which need not be a member.
    mutating func acceptMessages(of certificate: MembershipCertificate) {
        paths.admit(PeerCredential(certificate))
    }

    /// Responds only to the members under `rules` from now on.
    mutating func applyRules(_ rules: MembershipRules, _ context: inout StepContext) {
        paths.isJoining = rules.isJoining
        let results = context.run { paths.setVerifier(rules.credentialVerifier, &$0) }
        apply(results, &context)
    }

    mutating func forget(_ member: NodeID, _ context: inout StepContext) {
        let results = context.run { paths.remove(member, &$0) }
        apply(results, &context)
    }

    // MARK: - Networks

    /// Handles a change of this machine's local addresses.
    mutating func localEndpointsChanged(
        _ endpoints: [SocketAddress], _ context: inout StepContext
    ) {
        let results = context.run { paths.networkChanged(local: endpoints, &$0) }
        apply(results, &context)
    }

    /// Handles a new default route, which may change this node's public address and break its
    /// paths.
    mutating func defaultRouteChanged(_ context: inout StepContext) {
        context.log(.info, "this machine's outbound network path changed")
        paths.forgetTunnelFailures()
        let results = context.run { paths.defaultRouteChanged(&$0) }
        apply(results, &context)
    }

    /// A stream or an extra UDP socket opened or closed.
    mutating func handle(_ event: SocketEvent, _ context: inout StepContext) {
        let results = context.run { paths.handle(event, &$0) }
        apply(results, &context)
        context.emit(.pathTimersDue)
    }

    /// Replaces the peer addresses that the user configured. Sessions with removed peers stay.
    mutating func setConfigured(_ addresses: [SocketAddress], _ context: inout StepContext) {
        let removed = configured.peers.subtracting(addresses)
        // The list is repeated after each DNS lookup. A peer that responds needs no further hello.
        let targets = addresses.filter { address in
            !configured.peers.contains(address)
                || !isPaused(address) && paths.member(at: address, now: context.now.boot) == nil
        }
        configured.peers = Set(addresses)
        for address in removed { paths.removeConfigured(address) }
        dht?.agent.removeBootstrap(removed.subtracting(configured.dht))
        for address in targets {
            paths.addCandidate(address, source: .configured, at: context.now.boot)
        }
        addMemberNodes(addresses, at: context.now.boot)
        context.emit(.pathTimersDue)
    }

    /// Adds the addresses that a previous run cached; see ``Peering/peerCache``.
    mutating func addCached(_ bytes: [UInt8], at now: BootInstant) {
        for address in PeerCache.decode(bytes) {
            paths.addCandidate(address, source: .cache, at: now)
        }
    }
}
