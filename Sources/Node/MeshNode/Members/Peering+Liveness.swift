import Membership
import MeshBase
import PathDiscovery
import WireGuard

/// Tracks the liveness of members with SWIM, and that of their tunnels with ``PeerLinks``.
extension Peering {
    /// Six initiations, and half of the time for which the old session still works.
    private static let rekeyTime: Duration = .seconds(30)

    private mutating func apply(_ results: [SwimAction], _ context: inout StepContext) {
        for result in results {
            switch result {
            case .send(let member, let message):
                context.emit(.message(message, to: member))
            case .memberChanged(let member, let state):
                stateChanged(of: member, to: state, &context)
            case .reachedIndirectly(let member):
                context.emit(.reachedIndirectly(member))
            case .dropped(let reason):
                context.drop("swim \(reason)")
            }
        }
        // Peers reported nodes that this node does not know.
        for nonMember in swim.takeUnadmittedAlive()
        where known[nonMember] == nil && nonMember != node {
            context.emit(.unadmittedNodeAlive(nonMember))
        }
    }

    mutating func runLivenessTimers(_ context: inout StepContext) {
        guard context.isDue(swim.deadline) else { return }
        let results = context.run { swim.timeout(&$0) }
        apply(results, &context)
    }

    mutating func receiveMessage(
        _ body: [UInt8], from member: NodeID, _ context: inout StepContext
    ) {
        let results = context.run { swim.receive(body, from: member, &$0) }
        apply(results, &context)
    }

    /// Records an authenticated packet from a member.
    mutating func heard(_ member: NodeID, _ context: inout StepContext) {
        let results = context.run { swim.heard(from: member, &$0) }
        apply(results, &context)
    }

    mutating func sessionBegan(with member: NodeID, _ context: inout StepContext) {
        let results = context.run { swim.sessionBegan(with: member, &$0) }
        peerLinks.schedulePoll(at: context.now.boot)
        if known[member]?.isConnected == true {
            mtuProber.resume(for: member, in: &known, load, &context)
        }
        apply(results, &context)
        connect(member, &context)
    }

    private mutating func stateChanged(
        of member: NodeID, to state: MemberState, _ context: inout StepContext
    ) {
        guard let former = known[member]?.state, former != state else { return }
        known[member]?.state = state
        known[member]?.lastPresent = context.now.boot
        logState(of: member, after: former, &context)
        if !isFullMesh, state != .suspect, former != .suspect {
            scheduleSearch(at: context.now.boot)
        }
        switch state {
        case .alive:
            if former == .dead || former == .left {
                peerLinks.restart(member, at: context.now.boot)
            }
            // A session may have outlived a partition.
            connect(member, &context)
            if former == .unknown, ephemeral.contains(member) {
                announceEphemeral(member, &context)
            }
            if former == .dead || former == .left, wantsSession(with: member) {
                context.emit(.memberMissing(member))
            }
        case .suspect:
            // The member may have restarted and forgotten this node. It then ignores probes at its
            // old address and is sent a hello.
            if swim.plan.targets.contains(member), swim.lag.grace == .zero {
                context.emit(.memberMissing(member))
            }
        case .dead, .left:
            disconnect(member)
        case .unknown:
            break
        }
    }

    /// A node that has forgotten an ephemeral member ignores its ledger entries until it is reported
    /// alive, and random gossip may not reach a metered neighbor.
    mutating func announceEphemeral(_ member: NodeID, _ context: inout StepContext) {
        let results = context.run { swim.announceArrival(of: member, &$0) }
        apply(results, &context)
    }

    private func logState(
        of member: NodeID, after former: MemberState, _ context: inout StepContext
    ) {
        guard let found = known[member] else { return }
        let level: LogLevel =
            switch found.state {
            // Without a hostname yet, the member is logged when its record arrives.
            case .alive where found.record == nil: .debug
            case .alive: former == .suspect ? .info : .notice
            case .suspect, .unknown: .info
            // Only a machine that was running has failed, and others are expected to go.
            case .dead where former == .unknown || former == .left: .info
            case .dead: found.facts.isEphemeral || found.facts.isVisitor ? .notice : .warning
            case .left: former == .unknown ? .info : .notice
            }
        let change = found.state == .left ? "left the mesh" : "is \(found.state)"
        context.log(level, "member \(label(of: member)) \(change)")
    }

    /// Logs a member whose hostname has become known or has changed.
    func logHostname(of member: NodeID, after former: String?, _ context: inout StepContext) {
        guard let found = known[member], let name = found.record?.hostname, name != former else {
            return
        }
        if let former {
            context.log(.notice, "member \(label(of: member)) was renamed from \(former)")
        } else if found.isPresent {
            logState(of: member, after: .unknown, &context)
        }
    }

    // MARK: - Connections

    /// Marks a member as connected for the ledger and bootstrap protocols, if it has a session.
    mutating func connect(_ member: NodeID, _ context: inout StepContext) {
        guard let found = known[member], !found.isConnected, found.sending != nil else { return }
        known[member]?.isConnected = true
        context.log(.debug, "established a session with member \(label(of: member))")
        hasUnsavedPeers = true
        if isSmall || connected.count == 1 { savePeerCache(&context) }
        peerLinks.schedulePoll(at: context.now.boot)
        searchPathMTU(of: member, &context)
    }

    mutating func disconnect(_ member: NodeID) {
        guard known[member]?.isConnected == true else { return }
        known[member]?.isConnected = false
        known[member]?.isReplicationPaused = false
        known[member]?.pathMTU?.end()
        known[member]?.segmentation.pathChanged()
    }

    /// Announces this node's departure.
    mutating func announceDeparture(_ context: inout StepContext) {
        neighborhood.leave()
        context.act(.persist(.peerCache(peerCache)))
        let results = context.run { swim.leave(&$0) }
        apply(results, &context)
    }

    // MARK: - Tunnels

    /// Notices the data that the packet threads have sent, once per second while a session exists.
    mutating func pollTraffic(_ context: inout StepContext) {
        guard peerLinks.beginPoll(at: context.now.boot) else { return }
        for member in known.withSession.sorted() {
            guard let found = known[member], found.sending != nil else { continue }
            peerLinks.schedulePoll(at: context.now.boot)
            checkRekey(with: member, &context)
            if let sent = found.latest(\.lastDataSent), sent > found.lastReply ?? .zero {
                peerLinks.watch(member, silentSince: sent, at: context.now.boot)
            }
            guard !isLeaving, found.isConnected || found.isPresent, let sent = found.lastDemand,
                sent != found.lastDataSeen
            else { continue }
            known[member]?.lastDataSeen = sent
            context.emit(.dataSent(to: member))
            if known[member]?.isPathMeasured == false { searchPathMTU(of: member, &context) }
        }
        pollTunnelChecks(&context)
    }

    /// Leaves a path that drops only handshakes, before the session expires and the traffic stops.
    private mutating func checkRekey(with member: NodeID, _ context: inout StepContext) {
        guard let found = known[member], found.state == .alive,
            let since = tunnels.connectingSince(found.certificate.staticKey),
            context.now.boot - max(since, found.rekeyFailedAt) >= Self.rekeyTime + swim.lag.grace
        else { return }
        known[member]?.rekeyFailedAt = context.now.boot
        context.emit(.tunnelFailed(member))
    }

    private mutating func pollTunnelChecks(_ context: inout StepContext) {
        let now = context.now.boot
        for member in peerLinks.watched {
            guard !isLeaving, let found = known[member] else {
                peerLinks.endCheck(of: member)
                continue
            }
            let isNeighbor = wantsSession(with: member)
            let isConnecting = tunnels.connectingSince(found.certificate.staticKey) != nil
            switch peerLinks.poll(
                found, isNeighbor: isNeighbor, isConnecting: isConnecting, load, at: now)
            {
            case .end: peerLinks.endCheck(of: member)
            case .ping(let count) where found.mayBePresent: ping(member, count: count, &context)
            case .fail where found.mayBePresent: context.emit(.tunnelFailed(member))
            case .wait, .ping, .fail: break
            }
        }
    }

    private mutating func ping(_ member: NodeID, count: Int, _ context: inout StepContext) {
        guard let found = known[member], found.endpoint != nil, found.suites != nil else { return }
        guard found.sending != nil else { return requestSession(with: member, &context) }
        let ping = ControlFrame(kind: .ping, requestID: PeerLinks.pingID, body: []).encode()
        for _ in 0..<count { sendSealed(ping, to: member, &context) }
    }
}
