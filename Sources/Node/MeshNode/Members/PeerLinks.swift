import MeshBase
import WireGuard

/// Whether this node reaches a member. Only local demand and authenticated replies change it, so a
/// rumor that a member is dead or back proves nothing.
package enum LinkState: Hashable, Sendable {
    /// Nothing has been sent or received recently.
    case idle
    /// Something was sent, and no reply is recent.
    case waiting
    case working
    /// No reply came in time. It lasts until one does, or until nothing needs the member.
    case failed
}

/// Keeps each member's ``LinkState``. Probes outside a tunnel cannot show that it works, because some
/// networks drop only the datagrams that look like WireGuard.
struct PeerLinks: Sendable {
    /// The request ID of the checks' pings.
    static let pingID: UInt32 = .max
    /// Longer than the interval at which queued packets request a session.
    static let sendingLimit: Duration = .seconds(10)
    /// The extra time for the members of a large site, which may all be starting.
    private static let crowdGrace: Duration = .seconds(20)
    private static let replyLimit: Duration = .seconds(25)
    /// Long enough to run `doctor` after an application has given up.
    private static let unusedTime: Duration = .seconds(60)

    /// The links that await a reply.
    private var checks: [NodeID: TunnelCheck] = [:]
    /// When to poll the sessions' counters; `nil` while there is nothing to poll.
    private(set) var deadline: BootInstant?

    var watched: [NodeID] { checks.keys.sorted() }

    func state(of member: Member, at now: BootInstant) -> LinkState {
        let check = checks[member.certificate.nodeID]
        if check?.failedAt != nil { return .failed }
        if let reply = member.lastReply, now - reply < Self.replyLimit { return .working }
        return check == nil ? .idle : .waiting
    }

    mutating func schedulePoll(at now: BootInstant) {
        deadline = deadline ?? now.nextMultiple(of: .seconds(1))
    }

    /// Returns whether a poll is due. Another follows only after ``schedulePoll(at:)``.
    mutating func beginPoll(at now: BootInstant) -> Bool {
        guard deadline ?? .distantFuture <= now else { return false }
        deadline = nil
        return true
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

    /// Gives a new path, a first session or a member that is back its own pings.
    mutating func restart(_ member: NodeID, at now: BootInstant) {
        guard checks[member] != nil else { return }
        checks[member]?.restart(at: now)
        schedulePoll(at: now)
    }

    mutating func endCheck(of member: NodeID) { checks[member] = nil }

    /// Advances a member's check. Call this once per poll.
    ///
    /// - Parameter isConnecting: a handshake with the member is in progress.
    mutating func poll(
        _ found: Member, isNeighbor: Bool, isConnecting: Bool, _ load: MeshLoad, at now: BootInstant
    ) -> TunnelCheck.Action {
        let member = found.certificate.nodeID
        let hasPackets = found.wasSentPacket(within: Self.sendingLimit, at: now)
        // Routes avoid an absent member, so the lack of packets does not show that nothing needs it.
        if !found.mayBePresent, !hasPackets, checks[member]?.failedAt != nil { return .wait }
        // A hello is much larger than a probe, and no handshake starts without its response.
        let awaitsWelcome = found.suites == nil && found.isPresent && isNeighbor
        let awaitsSession =
            found.sending == nil && (found.hasQueuedPackets || awaitsWelcome || isConnecting)
        let isNeeded =
            if !found.mayBePresent {
                hasPackets
            } else if checks[member]?.failedAt != nil {
                // Nothing searches for a new path to any other member.
                isNeighbor && found.isPresent
                    || found.wasSentPacket(within: Self.unusedTime, at: now)
            } else {
                found.sending != nil || awaitsSession
            }
        guard isNeeded else { return .end }
        let packet = found.latest(\.lastPacketSent)
        let isPatient = !load.isSmall && !found.hasQueuedPackets && !hasPackets && packet == nil
        let activity = TunnelCheck.Activity(
            sent: load.isSmall ? found.latest(\.lastDataSent) : nil,
            urgentSent: load.isSmall ? found.lastDemand : packet,
            received: found.lastReply, awaitsSession: awaitsSession)
        schedulePoll(at: now)
        let grace = load.grace + (isPatient ? Self.crowdGrace : .zero)
        return checks[member]?.poll(activity, grace: grace, at: now) ?? .end
    }
}
