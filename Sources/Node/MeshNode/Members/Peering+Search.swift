import Bootstrap
import ClusterControl
import Ledger
import Membership
import MeshBase
import NetAddress
import PathDiscovery

/// Searches for the neighbors, and keeps their paths alive.
extension Peering {
    /// After this long, a member that is not present counts as absent.
    private static let absenceTime: Duration = .seconds(40)

    /// Applies a member's machine record or facts.
    mutating func read(_ entry: LedgerEntry, _ context: inout StepContext) {
        let member = entry.owner
        guard known[member] != nil else { return }
        if entry.key == MachineRecord.key {
            recordChanged(
                of: member, entry.isTombstone ? nil : try? MachineRecord(decoding: entry.value),
                &context)
        } else if entry.key == HardwareProof.key {
            known[member]?.hardware = HardwareProof(decoding: entry.value, of: member)
        } else if entry.key == MachineFacts.key {
            let facts = MachineFacts(decoding: entry.value)
            known[member]?.facts = facts
            setEphemeral(facts.isEphemeral, member, &context)
            if facts.isVoterCandidate, neighborhood.election.isCandidate, !isSmall {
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

    mutating func scheduleSearch(at now: BootInstant) {
        searches.searchSoon(grace: swim.lag.grace, at: now)
    }

    /// Returns `true` every ``MemberSearchSchedule/interval``, and when a search was scheduled.
    mutating func beginSearch(at now: BootInstant) -> Bool {
        searches.begin(grace: swim.lag.grace, at: now)
    }

    /// Searches for the neighbors that are not connected, and keeps the other paths alive.
    mutating func searchMissingMembers(_ settings: NodeSettings, _ context: inout StepContext) {
        let now = context.now.boot
        neighborhood.select(in: known, at: now)
        known.dropExpiredTraffic(at: now)
        for member in connected.sorted()
        where known[member]?.sending == nil && !neighborhood.isSelected(member) {
            disconnect(member)
        }
        if relayChoice.isMaintained, let relay = unmeteredHomeRelay, !neighborhood.isSelected(relay)
        {
            context.emit(.pathNeeded(to: relay, candidates: known[relay]?.candidates ?? []))
        }
        for member in neighborhood.selected {
            guard let found = known[member], found.state != .left else { continue }
            if found.isConnected {
                // A metered member keeps its own path alive.
                guard
                    metering.homeRelay(of: found, in: known) == nil
                        || !metering.isLinkMetered(to: found, in: known)
                else { continue }
                context.emit(.pathNeeded(to: member, candidates: found.record?.endpoints ?? []))
            } else if found.isPresent || found.nextSearch <= now {
                let pause = searchPause(for: found, settings, at: now)
                known[member]?.nextSearch = now + pause
                context.emit(.memberMissing(member))
                guard found.isPresent, found.endpoint != nil else { continue }
                peerLinks.watch(member, silentSince: now, at: context.now.boot)
                if found.suites != nil { requestSession(with: member, &context) }
            }
        }
    }

    /// Whether a member has been gone for so long that a search for it sends only hellos.
    func isAbsent(_ member: Member, _ settings: NodeSettings, at now: BootInstant) -> Bool {
        let limit =
            isLeftToReturn(member, settings) ? Self.absenceTime : MemberSearchSchedule.longAbsence
        return !member.isPresent && now - member.lastPresent >= limit + swim.lag.grace
    }

    /// A node without any connection may be the one that is gone, and searches on unless either end is
    /// metered.
    private func isLeftToReturn(_ member: Member, _ settings: NodeSettings) -> Bool {
        settings.isMetered || member.facts.homeRelay != nil || !connected.isEmpty
    }

    private func searchPause(for member: Member, _ settings: NodeSettings, at now: BootInstant)
        -> Duration
    {
        let absence = now - member.lastPresent
        guard isLeftToReturn(member, settings) else {
            return MemberSearchSchedule.isolatedPause(after: absence)
        }
        return MemberSearchSchedule.pause(
            after: absence,
            isLeftToReturn: isAbsent(member, settings, at: now)
                && !links.local.contains(member.certificate.nodeID))
    }

    mutating func updateLeadingCandidates(_ bootstrapping: BootstrapElection) {
        neighborhood.updateLeadingCandidates(in: known, bootstrapping)
    }

    mutating func updateProbePlan(_ settings: NodeSettings, at now: BootInstant) {
        swim.setProbePlan(neighborhood.probePlan(in: known, settings, at: now), at: now)
    }

    // MARK: - Metered links

    mutating func updateLinks(
        _ settings: NodeSettings, _ paths: PathFinder, _ coordinator: ClusterCoordinator
    ) {
        neighborhood.metering.updateLinks(in: known, settings, paths, coordinator)
    }

    mutating func selectHomeRelay(
        _ settings: NodeSettings, _ reachability: Reachability, _ context: inout StepContext
    ) {
        if settings.isMetered || settings.isVisitor || isLeaving {
            relayChoice = HomeRelay()
        } else {
            relayChoice.select(in: known, neighborhood, reachability, at: context.now.boot)
        }
        guard !isLeaving,
            neighborhood.metering.selectHomeRelay(
                in: known, settings, neighborhood.election, reachability, at: context.now.boot)
        else { return }
        scheduleSearch(at: context.now.boot)
        if let homeRelay { context.log(.info, "the home relay is \(label(of: homeRelay))") }
    }

    /// Replicates the ledger over a metered link only between neighbors, so that other sessions expire.
    ///
    /// - Returns: the members with which replication pauses or resumes.
    mutating func pauseMeteredReplication() -> [NodeID] {
        var changed: [NodeID] = []
        for member in connected.sorted() {
            guard let found = known[member] else { continue }
            let isPaused =
                metering.isLinkMetered(to: found, in: known) && !neighborhood.isSelected(member)
            guard isPaused != found.isReplicationPaused else { continue }
            known[member]?.isReplicationPaused = isPaused
            changed.append(member)
        }
        return changed
    }

    /// A metered member that sends ledger frames has made this node its home relay, and has no other
    /// way to publish that.
    ///
    /// - Returns: whether replication resumes.
    mutating func resumeReplication(for member: NodeID) -> Bool {
        guard homeRelay == nil, known[member]?.isReplicationPaused == true else { return false }
        known[member]?.isReplicationPaused = false
        return true
    }

    // MARK: - The peer cache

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
