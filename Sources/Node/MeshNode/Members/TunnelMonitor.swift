import MeshBase
import WireGuard

/// Watches the tunnels whose packets get no response. Probes outside a tunnel cannot show that it
/// works, because some networks drop only the datagrams that look like WireGuard.
struct TunnelMonitor: Sendable {
    /// The request ID of the checks' pings.
    static let pingID: UInt32 = .max
    /// The extra time for the members of a large site, which may all be starting.
    private static let crowdGrace: Duration = .seconds(20)

    /// Longer than the interval at which queued packets request a session.
    private static let sendingLimit: Duration = .seconds(10)
    /// Long enough to run `doctor` after an application has given up.
    private static let unusedTime: Duration = .seconds(60)

    private var checks: [NodeID: TunnelCheck] = [:]
    /// When to poll the sessions' counters; `nil` while there is nothing to poll.
    private(set) var deadline: BootInstant?

    /// The members whose tunnels are being checked, in order.
    var watched: [NodeID] { checks.keys.sorted() }

    mutating func schedulePoll(at now: BootInstant) {
        deadline = deadline ?? now.nextMultiple(of: .seconds(1))
    }

    /// Returns whether a poll is due. Another follows only after ``schedulePoll(at:)``, or if a
    /// check remains at ``endPoll(at:)``.
    mutating func beginPoll(at now: BootInstant) -> Bool {
        guard deadline ?? .distantFuture <= now else { return false }
        deadline = nil
        return true
    }

    mutating func endPoll(at now: BootInstant) {
        if !checks.isEmpty { schedulePoll(at: now) }
    }

    /// Starts a check, unless one is running.
    mutating func watch(_ member: NodeID, silentSince time: BootInstant, at now: BootInstant) {
        guard checks[member] == nil else { return }
        checks[member] = TunnelCheck(silentSince: time)
        schedulePoll(at: now)
    }

    /// Checks a tunnel in use whose path has changed or lost its probes. It may work only inbound.
    mutating func doubt(_ member: NodeID, in known: MemberTable, at now: BootInstant) {
        guard let found = known[member], found.sending != nil, found.isPresent,
            found.wasSentPacket(within: Self.sendingLimit, at: now)
        else { return }
        watch(member, silentSince: now, at: now)
        checks[member]?.doubt()
    }

    /// Gives a new path or a first session its own pings.
    mutating func restart(_ member: NodeID, at now: BootInstant) {
        checks[member]?.restart(at: now)
    }

    mutating func receivePong(_ id: UInt32, from member: NodeID) {
        if id == Self.pingID { checks[member] = nil }
    }

    /// Whether a member's tunnel has failed, or has not delivered its first packet yet.
    func condition(of member: NodeID, in known: MemberTable, at now: BootInstant) -> TunnelCondition
    {
        guard let found = known[member], found.isPresent || found.state == .unknown else {
            return .working
        }
        // A rumor that an absent member is back does not show that this node reaches it again.
        if found.receivedBeforeAbsence == found.traffic.received,
            found.wasSentPacket(within: Self.sendingLimit, at: now)
        {
            return .failed
        }
        guard let check = checks[member] else { return .working }
        if check.failedAt != nil { return .failed }
        return found.traffic.received == 0 ? .unproven : .working
    }

    /// Nothing searches for a new path to a member that is no neighbor and gets no packets, so its
    /// failure would be reported forever.
    mutating func dropUnusedFailure(of member: NodeID, in known: MemberTable, at now: BootInstant) {
        guard checks[member]?.failedAt != nil,
            known[member]?.wasSentPacket(within: Self.unusedTime, at: now) == false
        else { return }
        checks[member] = nil
    }

    mutating func endCheck(of member: NodeID) { checks[member] = nil }

    /// Advances a member's check. Call this once per poll.
    ///
    /// - Parameter isConnecting: a handshake with the member is in progress.
    mutating func poll(
        _ found: Member, isNeighbor: Bool, isConnecting: Bool, _ load: MeshLoad, at now: BootInstant
    ) -> TunnelCheck.Action {
        let member = found.certificate.nodeID
        guard found.state != .left else { return .end }
        if found.state == .dead {
            // Rumors can revive a member that this node cannot reach, faster than a new check fails.
            guard found.wasSentPacket(within: Self.sendingLimit, at: now) else { return .end }
            checks[member]?.giveUp(at: now)
            return .wait
        }
        let use = found.activity
        // A hello is much larger than a probe, and no handshake starts without its response.
        let awaitsWelcome = found.suites == nil && found.isPresent && isNeighbor
        let awaitsSession = use == nil && (found.hasQueuedPackets || awaitsWelcome || isConnecting)
        // An idle session expires, but a failure counts until the tunnel works again.
        let hasFailed = checks[member]?.failedAt != nil && found.isPresent
        guard use != nil || awaitsSession || hasFailed else { return .end }
        let hasPackets =
            found.hasQueuedPackets || use?.packetSent != nil
            || found.wasSentPacket(within: Self.sendingLimit, at: now)
        let grace = load.grace + (load.isSmall || hasPackets ? .zero : Self.crowdGrace)
        let activity = TunnelCheck.Activity(
            sent: load.isSmall ? use?.anySent : nil,
            urgentSent: load.isSmall ? use?.sent : use?.packetSent,
            received: use?.received,
            awaitsSession: awaitsSession)
        return checks[member]?.poll(activity, grace: grace, at: now) ?? .end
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
