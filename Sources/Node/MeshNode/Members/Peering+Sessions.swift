import Cryptography
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

// The session lifecycle:
//     1. Packets or frames are queued, or the node wants a neighbor (Neighborhood).
//     2. Without a path, the node searches for the member. With one, it starts a handshake.
//     3. The handshake results update the packet threads' sessions, one at a time.
//     4. A usable session connects the member for the ledger and bootstrap (Peering+Liveness).
extension Peering {
    /// Requests a session for queued packets.
    mutating func requestSession(withKey key: StaticPublicKey, _ context: inout StepContext) {
        guard let member = keys.holder(of: key) else { return }
        context.emit(.dataQueued(for: member))
        if known[member]?.sending == nil { known[member]?.hasQueuedPackets = true }
        // Packets also wait for a session that exists, while its relay is unusable.
        known[member]?.packetQueuedAt = context.now.boot
        known[member]?.queuedAt = context.now.boot
        peerLinks.watch(member, silentSince: context.now.boot, at: context.now.boot)
        requestSession(with: member, &context)
    }

    /// Starts a handshake with a member, or a search if its endpoint is unknown.
    func requestSession(with member: NodeID, _ context: inout StepContext) {
        guard let found = known[member] else { return }
        if found.endpoint == nil {
            context.emit(.memberMissing(member))
        } else {
            context.emit(.handshakeNeeded(member))
        }
    }

    /// - Parameter isPathConfirmed: a response arrived over the path a moment ago.
    mutating func beginHandshake(
        with member: NodeID, isPathConfirmed: Bool, _ context: inout StepContext
    ) {
        guard let found = known[member] else { return }
        if found.sending == nil {
            peerLinks.watch(member, silentSince: context.now.boot, at: context.now.boot)
        }
        // Peers on a crowded link may all be starting. An early retransmission would invalidate the
        // response that a busy peer is about to send.
        let isUrgent = !neighborhood.isLinkCrowded || found.hasQueuedTraffic
        let results = context.run {
            tunnels.connect(
                found.certificate.staticKey, isPathVerified: isPathConfirmed && isUrgent, &$0)
        }
        apply(results, &context)
    }

    /// Repeats an initiation that an outage has lost, if traffic is waiting for it.
    mutating func resumeHandshake(with member: NodeID, at now: BootInstant) {
        guard let found = known[member], found.hasQueuedTraffic else { return }
        tunnels.retransmitSoon(to: found.certificate.staticKey, at: now)
    }

    /// A restarted member opens new sessions only with its neighbors, and gets a second to do so.
    mutating func replaceSession(
        with member: Member, lostAt restart: BootInstant, _ context: inout StepContext
    ) {
        guard context.now.boot - restart >= .seconds(1),
            member.lastReply ?? .zero < restart
        else { return }
        let results = context.run {
            tunnels.reconnect(member.certificate.staticKey, ifOlderThan: restart, &$0)
        }
        apply(results, &context)
    }

    /// A member that has lost its last timestamp and whose clock went back would otherwise have all
    /// its handshakes rejected as replays.
    mutating func forgetHandshakeTimestamp(of member: NodeID) {
        guard let key = known[member]?.certificate.staticKey else { return }
        tunnels.forgetTimestamp(of: key)
    }

    mutating func receiveHandshake(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout StepContext
    ) {
        let results = context.run { tunnels.receive(datagram, from: source, &$0) }
        apply(results, &context)
    }

    /// Handles the first authenticated packet on a session.
    mutating func sessionConfirmed(_ localIndex: UInt32, _ context: inout StepContext) {
        let results = context.run { tunnels.sessionConfirmed(localIndex: localIndex, &$0) }
        apply(results, &context)
    }

    mutating func runTunnelTimers(_ context: inout StepContext) {
        guard context.isDue(tunnels.deadline) else { return }
        let results = context.run { tunnels.timeout(&$0) }
        apply(results, &context)
    }

    func apply(_ results: [TunnelAction], _ context: inout StepContext) {
        for result in results {
            switch result {
            case .reserveTimestamp(let stamp):
                context.act(.persist(.timestamp(stamp)))
            case .send(let datagram, let target):
                context.countSent(datagram.count, as: Peering.name(ofTunnelDatagram: datagram))
                context.emit(.send(datagram, to: target))
            case .installSession, .useSession, .removeSession, .endpointChanged, .unreachable:
                context.emit(.tunnel(result))
            case .dropped(let reason):
                context.drop("handshake \(reason)")
            }
        }
    }

    /// Returns the label for traffic statistics.
    private static func name(ofTunnelDatagram datagram: [UInt8]) -> String {
        switch datagram.first {
        case 1, 5: "handshake"
        case 2, 6: "handshake answer"
        case 3: "handshake cookie"
        default: "keepalive"
        }
    }

    /// Applies a tunnel change. Each runs after all effects of the previous one, so that frames use
    /// the path on which the handshake arrived.
    mutating func tunnelChanged(_ change: TunnelAction, _ context: inout StepContext) {
        switch change {
        case .installSession(let key, let session):
            guard let member = keys.holder(of: key) else { return }
            known[member]?.sessions.append(session)
        case .useSession(let key, let session):
            guard let member = keys.holder(of: key) else { return }
            if known[member]?.sending == nil { peerLinks.restart(member, at: context.now.boot) }
            known[member]?.sending = session
            while let payload = known[member]?.waiting.popFirst() {
                sendSealed(payload, to: member, &context)
            }
            sessionBegan(with: member, &context)
            known[member]?.hasQueuedPackets = false
        case .removeSession(let key, let index):
            guard let member = keys.holder(of: key) else { return }
            known[member]?.retire(sessionWithIndex: index)
            if known[member]?.sending?.localIndex == index {
                known[member]?.sending = nil
                known[member]?.pathMTU?.end()
                if !wantsSession(with: member) { disconnect(member) }
            }
        case .endpointChanged(let key, let address):
            tunnelPacketReceived(key, from: address, &context)
        case .unreachable(let key):
            guard let member = keys.holder(of: key) else { return }
            known[member]?.dropQueuedTraffic()
            context.log(.info, "member \(label(of: member)) does not respond to handshakes")
            disconnect(member)
            context.emit(.memberMissing(member, isForced: true))
        case .reserveTimestamp, .send, .dropped:
            break
        }
    }

    /// Forgets the sessions, the endpoint and the handshake timestamps of a member.
    mutating func resetTunnel(with member: NodeID, _ context: inout StepContext) {
        guard let key = known[member]?.certificate.staticKey else { return }
        var results: [TunnelAction] = []
        tunnels.removePeer(key, into: &results)
        configureTunnel(with: member)
        apply(results, &context)
        disconnect(member)
        pathLost(to: member, &context)
    }

    /// Takes every session away from the packet threads, without notifying any member.
    mutating func dropAllSessions() {
        for member in known.all.keys {
            known[member]?.sending = nil
            known[member]?.sessions = []
        }
    }

    // MARK: - Paths

    /// Handles an authenticated tunnel packet from `address`.
    func tunnelPacketReceived(
        _ key: StaticPublicKey, from address: SocketAddress, _ context: inout StepContext
    ) {
        guard let member = keys.holder(of: key) else { return }
        context.emit(.tunnelPacketReceived(member, from: address))
    }

    /// Switches a member's traffic to a newly selected path.
    mutating func pathSelected(
        _ path: SelectedPath, for member: NodeID, _ context: inout StepContext
    ) {
        guard let found = known[member] else { return }
        let address = path.address
        if found.endpoint != address {
            let kind = address.isRelayed ? "a relay" : address.isStream ? "TCP" : "UDP"
            // The first packet can arrive before its socket has reported the remote address.
            let remote = path.remote.isVirtual ? "" : " at \(path.remote)"
            // The fastest address changes often, so only a change of transport is logged as info.
            let former = found.endpoint
            let isNews =
                address.isRelayed != (former?.isRelayed ?? false)
                || address.isStream != (former?.isStream ?? false)
            context.log(
                isNews ? .info : .debug,
                "sending to member \(label(of: member)) through \(kind)\(remote)")
        }
        setEndpoint(of: member, to: address, &context)
        let isWanted =
            found.hasQueuedTraffic
            || !found.isConnected && wantsSession(with: member)
        if found.sending == nil, isWanted, found.suites != nil {
            requestSession(with: member, &context)
        }
    }

    /// Handles the loss of the last known path to a member.
    mutating func pathLost(to member: NodeID, _ context: inout StepContext) {
        known[member]?.endpoint = nil
        context.emit(.memberMissing(member))
    }

    mutating func setEndpoint(
        of member: NodeID, to address: SocketAddress, _ context: inout StepContext
    ) {
        guard let key = known[member]?.certificate.staticKey else { return }
        tunnels.setEndpoint(key, address)
        known[member]?.endpointRevision &+= 1
        // Every packet thread reports a move, and an MTU search may be running.
        guard known[member]?.endpoint != address else { return }
        known[member]?.endpoint = address
        known[member]?.segmentation.pathChanged()
        peerLinks.restart(member, at: context.now.boot)
        peerLinks.doubt(member, in: known, at: context.now.boot)
        searchPathMTU(of: member, &context)
    }

    // MARK: - Introductions

    /// Records the signed contents of a member's introduction.
    ///
    /// - Parameter path: the currently selected path.
    mutating func recordIntroduction(
        _ introduction: PeerIntroduction, path: SelectedPath?, _ context: inout StepContext
    ) {
        let member = introduction.peer.node
        guard known[member] != nil else { return }
        recordSuites(of: member, introduction, &context)
        if known[member]?.endpoint == nil, let path {
            pathSelected(path, for: member, &context)
        }
        guard introduction.isProven else { return }
        if known[member]?.hasQueuedTraffic == true
            || neighborhood.wantsSession(withIntroduced: member, in: known, grace: swim.lag.grace)
        {
            requestSession(with: member, &context)
        }
    }

    /// Whether an introduction reflects the member's current capabilities. A hello may be a replay,
    /// so only a response to this node's own request replaces known values.
    func isNews(_ introduction: PeerIntroduction) -> Bool {
        guard let member = known[introduction.peer.node] else { return false }
        return member.suites == nil || introduction.isProven
    }

    private mutating func recordSuites(
        of member: NodeID, _ introduction: PeerIntroduction, _ context: inout StepContext
    ) {
        if isNews(introduction) {
            recordCapabilities(introduction.capabilities, of: member, &context)
        }
        let suites = PacketSuites(rawValue: introduction.suites)
        guard known[member]?.suites != suites else { return }
        if known[member]?.suites != nil, !introduction.isProven {
            context.emit(.memberMissing(member, isForced: true))
            return
        }
        known[member]?.suites = suites
        configureTunnel(with: member)
    }

    /// Ignores unknown bits.
    private mutating func recordCapabilities(
        _ capabilities: UInt32, of member: NodeID, _ context: inout StepContext
    ) {
        if known[member]?.facts.release == .unnumbered {
            setEphemeral(capabilities & Peering.isEphemeral != 0, member, &context)
        }
        swim.noteIntroduction(of: member)
        known[member]?.propagatesECN = capabilities & Peering.propagatesECN != 0
        let joins = capabilities & Peering.reassemblesFragments != 0
        guard known[member]?.reassemblesFragments != joins else { return }
        known[member]?.reassemblesFragments = joins
        if !joins { known[member]?.pathMTU = nil }
        searchPathMTU(of: member, &context)
    }

    /// The capability bit of a node that reassembles fragments and responds to path probes.
    static let reassemblesFragments: UInt32 = 1
    /// The capability bit of a node that propagates ECN marks to inner packets (RFC 6040).
    static let propagatesECN: UInt32 = 16
    /// The capability bit of an ephemeral node. Its facts also report this, but it may stop before
    /// they arrive.
    static let isEphemeral: UInt32 = 1 << 12
}
