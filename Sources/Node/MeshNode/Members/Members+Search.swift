import Ledger
import Membership
import MeshBase
import NetAddress

/// Searches for the neighbors, and keeps their paths alive.
extension Members {
    /// Members arrive in bursts, which change the neighbors. A search waits for such a pause.
    private static let settlingTime = Duration.seconds(2)
    /// After this long, a member that is not present counts as absent.
    private static let absenceTime: Duration = .seconds(40)
    /// After this long, an absent neighbor is searched for less often, even on the LAN.
    private static let longAbsence = Duration.seconds(600)
    private static let longestSearchPause = Duration.seconds(600)

    /// Applies a member's machine record or facts.
    mutating func read(_ entry: LedgerEntry, _ context: inout StepContext) {
        let member = entry.owner
        guard known[member] != nil else { return }
        if entry.key == MachineRecord.key {
            recordChanged(
                of: member, entry.isTombstone ? nil : try? MachineRecord(decoding: entry.value),
                &context)
        } else if entry.key == MachineFacts.key {
            let facts = MachineFacts(decoding: entry.value)
            known[member]?.facts = facts
            setEphemeral(facts.isEphemeral, member, &context)
            if facts.isVoterCandidate, election.isCandidate, !isSmall {
                scheduleSearch(at: context.now.boot)
            }
        }
    }

    /// Stores a member's updated machine record.
    mutating func recordChanged(
        of member: NodeID, _ record: MachineRecord?, _ context: inout StepContext
    ) {
        let former = known[member]?.record?.hostname
        known[member]?.record = record
        logHostname(of: member, after: former, &context)
        known[member]?.nextSearch = .zero
        if known[member]?.isConnected == false, wantsSession(with: member) {
            context.emit(.memberMissing(member))
        }
    }

    /// Searches ahead of the regular interval, once the member table has stopped changing. On an
    /// overloaded node, it changes slowly, and each search would open sessions with other neighbors.
    mutating func scheduleSearch(at now: BootInstant) {
        earlySearch = now + Self.settlingTime + swim.lag.grace / 4
    }

    /// Returns `true` every ``searchInterval``, and when a search was scheduled.
    mutating func beginSearch(at now: BootInstant) -> Bool {
        guard min(nextSearch, earlySearch ?? nextSearch) <= now else { return false }
        (lastSearch, earlySearch) = (now, nil)
        nextSearch = now + Members.searchInterval + swim.lag.grace / 8
        return true
    }

    /// Searches for the neighbors that are not connected, and keeps the other paths alive.
    mutating func searchMissingMembers(_ settings: NodeSettings, _ context: inout StepContext) {
        let now = context.now.boot
        updateNeighbors(at: now)
        for member in connected.sorted()
        where known[member]?.sending == nil && neighbors[member] == nil {
            disconnect(member)
        }
        for member in neighbors.keys.sorted() {
            guard let found = known[member], found.state != .left else { continue }
            if found.isConnected {
                // A metered member keeps its own path alive.
                guard homeRelay(of: found) == nil || !isLinkMetered(to: found) else { continue }
                context.emit(.pathNeeded(to: member, candidates: found.record?.endpoints ?? []))
            } else if found.isPresent || found.nextSearch <= now {
                let pause = searchPause(for: found, settings, at: now)
                known[member]?.nextSearch = now + pause
                context.emit(.memberMissing(member))
                guard found.isPresent, found.endpoint != nil else { continue }
                watchTunnel(to: member, silentSince: now, context)
                if found.suites != nil { requestSession(with: member, &context) }
            }
        }
    }

    /// Whether a member has been gone for so long that it can be left to make contact when it returns.
    /// A node without any connection may be the one that is gone, and searches on unless either end is
    /// metered.
    func isAbsent(_ member: Member, _ settings: NodeSettings, at now: BootInstant) -> Bool {
        !member.isPresent
            && (settings.isMetered || member.facts.homeRelay != nil || !connected.isEmpty)
            && now - member.lastPresent >= Self.absenceTime + swim.lag.grace
    }

    private func searchPause(for member: Member, _ settings: NodeSettings, at now: BootInstant)
        -> Duration
    {
        let absence = now - member.lastPresent
        if isAbsent(member, settings, at: now), !links.local.contains(member.certificate.nodeID) {
            return min(absence, Self.longestSearchPause)
        }
        return absence < Self.longAbsence ? .zero : min(absence / 10, Self.longestSearchPause)
    }

    /// Notices the data that the packet threads have sent, once per second while a session exists.
    mutating func pollTraffic(_ context: inout StepContext) {
        guard context.isDue(nextTrafficPoll) else { return }
        nextTrafficPoll = nil
        for member in known.withSession.sorted() {
            guard let found = known[member], found.isConnected || found.isPresent,
                let activity = found.activity
            else { continue }
            scheduleTrafficPoll(at: context.now.boot)
            checkRekey(with: member, &context)
            if let sent = activity.anySent, sent > activity.received ?? .zero {
                watchTunnel(to: member, silentSince: sent, context)
            }
            guard !isLeaving, let sent = activity.sent, sent != known[member]?.lastDataSeen else {
                continue
            }
            known[member]?.lastDataSeen = sent
            context.emit(.dataSent(to: member))
            if known[member]?.isPathMeasured == false { searchPathMTU(of: member, &context) }
        }
        pollTunnelChecks(&context)
    }

    mutating func scheduleTrafficPoll(at now: BootInstant) {
        nextTrafficPoll = nextTrafficPoll ?? now.nextMultiple(of: .seconds(1))
    }

    /// Whether to keep querying the LAN. Queries back off to one per hour, but a node that is alone
    /// or is missing bootstrap voters may have started inside a partition, and must not wait an
    /// hour after it heals.
    var isMissingPeers: Bool {
        if isLeaving { return false }
        guard !connected.isEmpty else { return true }
        guard let policy = token.policy, !election.isProven else { return false }
        let others = known.all.values.count { $0.certificate.roles.contains(.voter) }
        return others + 1 < policy.voterLimit
    }

    /// Saves ``peerCache`` if there is a new connection. Each save syncs a file, so a node with many
    /// connections waits for the next search.
    mutating func savePeerCache(_ context: inout StepContext) {
        guard hasUnsavedPeers else { return }
        hasUnsavedPeers = false
        context.act(.persist(.peerCache(peerCache)))
    }

    /// The addresses of connected members, for the next start. A link-local address needs its
    /// interface index (RFC 4007 section 6), which a restart may change, so an address that the
    /// member advertises is stored instead.
    var peerCache: [UInt8] {
        let others = known.all.filter { $1.endpoint != nil && !$1.isConnected }.keys
        let reached = (connected.sorted() + others.sorted()).compactMap { known[$0] }
        let addresses = reached.filter { !$0.facts.isVisitor }.compactMap { member in
            ([member.endpoint].compactMap { $0 } + (member.record?.endpoints ?? []))
                .first { !$0.ip.isLinkLocal && !$0.isVirtual }
        }
        return PeerCache.encode(addresses)
    }
}

extension Member {
    /// The member's advertised endpoints and its last known one.
    var candidates: [SocketAddress] {
        var addresses = record?.endpoints ?? []
        if let endpoint = endpoint?.routed, !endpoint.isVirtual, !addresses.contains(endpoint) {
            addresses.append(endpoint)
        }
        return addresses
    }
}
