import MeshBase
import NetAddress
import WireGuard

/// Watches the tunnels whose packets get no response. Probes outside a tunnel cannot show that it
/// works, because some networks drop only the datagrams that look like WireGuard.
extension Members {
    /// The request ID of the checks' pings.
    static let checkPingID: UInt32 = .max
    /// The extra time for the members of a large site, which may all be starting.
    private static let crowdGrace: Duration = .seconds(20)

    /// Longer than the interval at which queued packets request a session.
    private static let sendingLimit: Duration = .seconds(10)
    /// Long enough to run `doctor` after an application has given up.
    private static let unusedTime: Duration = .seconds(60)

    /// Six initiations, and half of the time for which the old session still works.
    private static let rekeyTime: Duration = .seconds(30)

    /// Starts a check, unless one is running.
    mutating func watchTunnel(
        to member: NodeID, silentSince time: BootInstant, _ context: StepContext
    ) {
        guard tunnelChecks[member] == nil else { return }
        tunnelChecks[member] = TunnelCheck(silentSince: time)
        scheduleTrafficPoll(at: context.now.boot)
    }

    /// Checks a tunnel in use whose path has changed or lost its probes. It may work only inbound.
    mutating func doubtTunnel(to member: NodeID, _ context: StepContext) {
        let now = context.now.boot
        guard let found = known[member], found.sending != nil, found.isPresent,
            found.wasSentPacket(within: Self.sendingLimit, at: now)
        else { return }
        watchTunnel(to: member, silentSince: now, context)
        tunnelChecks[member]?.doubt()
    }

    /// Leaves a path that drops only handshakes, before the session expires and the traffic stops.
    mutating func checkRekey(with member: NodeID, _ context: inout StepContext) {
        guard let found = known[member], found.state == .alive,
            let since = tunnels.connectingSince(found.certificate.staticKey),
            context.now.boot - max(since, found.rekeyFailedAt) >= Self.rekeyTime + swim.lag.grace
        else { return }
        known[member]?.rekeyFailedAt = context.now.boot
        context.emit(.tunnelFailed(member))
    }

    /// Whether a member's tunnel has failed, or has not delivered its first packet yet.
    func tunnelCondition(of member: NodeID, at now: BootInstant) -> TunnelCondition {
        guard let found = known[member], found.isPresent || found.state == .unknown else {
            return .working
        }
        // A rumor that a dead member is alive does not show that this node reaches it again.
        if found.receivedBeforeDeath == found.traffic.received,
            found.wasSentPacket(within: Self.sendingLimit, at: now)
        {
            return .failed
        }
        guard let check = tunnelChecks[member] else { return .working }
        if check.failedAt != nil { return .failed }
        return found.traffic.received == 0 ? .unproven : .working
    }

    mutating func pollTunnelChecks(_ context: inout StepContext) {
        for member in tunnelChecks.keys.sorted() {
            switch poll(member, at: context.now.boot) {
            case .end: tunnelChecks[member] = nil
            case .wait: break
            case .ping(let count): ping(member, count: count, &context)
            case .fail: context.emit(.tunnelFailed(member))
            }
            if isUnusedFailure(member, at: context.now.boot) { tunnelChecks[member] = nil }
        }
        if !tunnelChecks.isEmpty { scheduleTrafficPoll(at: context.now.boot) }
    }

    /// Nothing searches for a new path to a member that is no neighbor and gets no packets, so such a
    /// failure would be reported forever.
    private func isUnusedFailure(_ member: NodeID, at now: BootInstant) -> Bool {
        tunnelChecks[member]?.failedAt != nil && !wantsSession(with: member)
            && known[member]?.wasSentPacket(within: Self.unusedTime, at: now) == false
    }

    private mutating func poll(_ member: NodeID, at now: BootInstant) -> TunnelCheck.Action {
        guard !isLeaving, let found = known[member], found.state != .left else { return .end }
        if found.state == .dead {
            // Rumors can revive a member that this node cannot reach, faster than a new check fails.
            guard found.wasSentPacket(within: Self.sendingLimit, at: now) else { return .end }
            tunnelChecks[member]?.giveUp(at: now)
            return .wait
        }
        let use = found.activity
        // A hello is much larger than a probe, and no handshake starts without its response.
        let awaitsWelcome = found.suites == nil && found.isPresent && wantsSession(with: member)
        let awaitsSession =
            use == nil
            && (found.hasQueuedPackets || awaitsWelcome
                || tunnels.connectingSince(found.certificate.staticKey) != nil)
        // An idle session expires, but a failure counts until the tunnel works again.
        let hasFailed = tunnelChecks[member]?.failedAt != nil && found.isPresent
        guard use != nil || awaitsSession || hasFailed else { return .end }
        let hasPackets =
            found.hasQueuedPackets || use?.packetSent != nil
            || found.wasSentPacket(within: Self.sendingLimit, at: now)
        let grace = swim.lag.grace + (isSmall || hasPackets ? .zero : Self.crowdGrace)
        let activity = TunnelCheck.Activity(
            sent: isSmall ? use?.anySent : nil, urgentSent: isSmall ? use?.sent : use?.packetSent,
            received: use?.received,
            awaitsSession: awaitsSession)
        return tunnelChecks[member]?.poll(activity, grace: grace, at: now) ?? .end
    }

    private mutating func ping(_ member: NodeID, count: Int, _ context: inout StepContext) {
        guard let found = known[member], found.endpoint != nil, found.suites != nil else { return }
        guard found.sending != nil else { return requestSession(with: member, &context) }
        let ping = ControlFrame(kind: .ping, requestID: Self.checkPingID, body: []).encode()
        for _ in 0..<count { sendSealed(ping, to: member, &context) }
    }

    /// Sends a probe of the smallest useful size inside the tunnel, on a path that is not in use.
    mutating func probeTunnel(
        to member: NodeID, at address: SocketAddress, id: UInt32, _ context: inout StepContext
    ) {
        guard let found = known[member], found.isPresent else { return }
        // A path that drops only handshakes would pass, before the rekey has taken another.
        let rekeyStart = tunnels.connectingSince(found.certificate.staticKey)
        if let rekeyStart, rekeyStart < found.rekeyFailedAt { return }
        let size = found.pathMTU?.minimum ?? PathMTUSearch.smallest
        if let probe = pathProbe(to: member, size: size, number: id, &context) {
            context.emit(.send(probe.datagram, to: address))
        } else if found.endpoint == address, found.suites != nil {
            requestSession(with: member, &context)
        }
    }
}

/// What the packets inside a tunnel have shown.
package enum TunnelCondition: Hashable, Sendable {
    /// Nothing that was sent is overdue for a response.
    case working
    /// The first packet from the member has yet to arrive.
    case unproven
    case failed
}
