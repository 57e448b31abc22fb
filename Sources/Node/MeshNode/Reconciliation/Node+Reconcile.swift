import AdminLog
import Bootstrap
import Membership
import MeshBase

/// Derives state. See docs/development/decisions/0032-derived-state.md.
extension Node {
    /// Returns the work that applies changed rules and members. It runs before the next event, so
    /// that no message is sent or accepted under outdated rules.
    mutating func membershipWork() -> [Handler] {
        if peering.known.hasChanges {
            return peering.known.takeChanges().map { change in { $0.memberChanged(change) } }
        }
        let change = trust.updateRules(ledger: records.ledger, &context)
        return (change.isNewOwner ? [{ $0.ownerChanged() }] : [])
            + (change.isNewState ? Node.ruleHandlers : [])
    }

    private static let ruleHandlers: [Handler] = [
        {
            $0.access.adoptPolicy($0.trust.rules.state.policy, &$0.context)
            for claimant in $0.peering.removeNonMembers(under: $0.trust.rules, &$0.context) {
                $0.reachability.forget(claimant, &$0.context)
            }
        },
        { $0.reachability.applyRules($0.trust.rules, &$0.context) },
        { $0.updateAdmissions() },
        { $0.cluster.dropObjections(besides: $0.members, &$0.context) },
        { $0.records.applyRules($0.trust.rules, &$0.context) },
        { $0.restricted.admitPeers(under: $0.trust.rules, &$0.context) },
        { $0.closeFinishedRestrictedSessions() },
        { $0.trust.recallMembers(&$0.context) },
        { $0.retryDecisions() },
    ]

    /// Updates the protocols that keep state for each member.
    private mutating func memberChanged(_ change: MemberChange) {
        let (id, wasConnected) = (change.id, change.before?.isConnected == true)
        stale.invalidate(after: change, isFullMesh: peering.isFullMesh, guests: guests.book)
        records.reconsiderClaim(after: change, at: context.now.boot)
        if wasConnected, change.after?.isConnected != true {
            trust.disconnect(id, &context)
            records.ledger.peerDisconnected(id)
        }
        guard let member = change.after else {
            if change.before != nil { reachability.forget(id, &context) }
            return
        }
        if member.certificate != change.before?.certificate { memberAdmitted(member.certificate) }
        relayLimitChanged(change)
        if member.isAway, change.before?.isPresent == true { endVisit(of: member.certificate) }
        if member.isPresent, change.before?.isPresent != true, isForgotten(id) {
            context.log(.warning, "forgotten member \(peering.label(of: id)) has returned")
        }
        if change.hasReturned { records.ledger.markSeenAlive(id) }
        if member.isPresent { reachability.paths.setAbsent(false, id) }
        guard member.isConnected else { return }
        if !wasConnected || change.mayHaveAnotherLog { trust.connect(id, &context) }
        if !wasConnected { records.connected(id, &context) }
    }

    private mutating func memberAdmitted(_ certificate: MembershipCertificate) {
        let member = certificate.nodeID
        trust.memberAdmitted(certificate, &context)
        // A large mesh saves them with the next search for neighbors.
        if peering.isSmall { saveFirstContacts() }
        reachability.acceptMessages(of: certificate)
        records.reveal(member, &context)
        joins.memberAdmitted(member)
        liftRestriction(of: certificate)
        guard certificate.roles.contains(.voter) else { return }
        cluster.stepBootstrap(.voterSeen(member), &context)
        retryDecisions()
    }

    /// A decision that a former member signed may arrive before the means to accept it.
    private mutating func retryDecisions() {
        guard cluster.bootstrapping.readyCAHash == nil, trust.rules.mayHaveFormerMembers else {
            return
        }
        cluster.readDecisions(in: records.ledger.entries(bucket: LedgerBucket.cluster), &context)
    }

    /// Returns the first derived state whose inputs have changed.
    mutating func nextStaleState() -> DerivedState? {
        let current = DerivationInputs(&self)
        if let inputs { stale.invalidate(from: inputs, to: current) }
        inputs = current
        return stale.popFirst()
    }

    mutating func reconcile(_ state: DerivedState) {
        let now = context.now.boot
        derivedAt[state.rawValue] = context.now
        switch state {
        case .guests: reloadGuests()
        case .guestRemovals: records.recordGuestRemovals(guests.book, &context)
        case .addressRange:
            if let isAddressable = records.updateAddressRange(mesh, &context) {
                cluster.stepBootstrap(.addressable(isAddressable), &context)
            }
        case .memberScan:
            if records.zoneContent.requestScan(
                members: peering.known.count, grace: peering.swim.lag.grace, at: now)
            {
                context.revisions.scans &+= 1
            }
        case .addresses:
            for (member, address) in records.resolveClaims(mesh, &context) {
                peering.known[member]?.address = address
            }
            guests.updateAddresses(machines)
        case .services:
            if context.revisions.services > 0 {
                services.read(records.ledger, servers: cluster.servers)
            }
        case .serviceRoutes: routeServices()
        case .names: records.updateNames(mesh, &context)
        case .ownFacts: publishFacts()
        case .routes: routes.reconsider(settings, at: now)
        case .links: peering.updateLinks(settings, reachability.paths, cluster.coordinator)
        case .homeRelay: peering.selectHomeRelay(settings, reachability, &context)
        case .neighbors:
            for (id, member) in members {
                reachability.paths.setAbsent(peering.isAbsent(member, settings, at: now), id)
            }
            cluster.leases.areServersRemote = !cluster.leases.voterCandidates.contains {
                [id, links = peering.links] in $0 == id || links.contains($0)
            }
            if peering.isMissingPeers { reachability.queryLocalLinks(&context) }
            peering.updateLeadingCandidates(cluster.bootstrapping)
            peering.searchMissingMembers(settings, &context)
            for member in peering.pauseMeteredReplication() { updateReplication(with: member) }
            reachability.maintainConfiguredPaths(peering, at: now)
        case .probePlan: peering.updateProbePlan(settings, at: now)
        case .discovery:
            peering.neighborhood.isLinkCrowded = reachability.isLinkCrowded
            reachability.adaptDiscovery(to: peering, trust.log, &context)
            reachability.updateDHTWork(peering, settings, at: now)
            reachability.readRequests(of: peering.known, &context)
        case .clusterSearch: updateClusterSearch()
        case .clusterPeers:
            cluster.updateRevocations(trust.rules.state.revoked, &context)
            cluster.updateServerTarget(trust.rules.state, &context)
            updateFounders()
            cluster.stepCoordinator(.peers(machines.clusterPeers(records)), &context)
        case .reachableVoters:
            cluster.stepBootstrap(.reachable(peering.connected.sorted()), &context)
        case .bootstrapResult:
            if let summary = cluster.updateSummary() {
                cluster.stepCoordinator(.bootstrapping(summary), &context)
                context.revisions.summary &+= 1
            }
            peering.neighborhood.election = cluster.election(as: configuration.certificate)
            cluster.beginLeases(&context)
            access.setAppointedFounder(cluster.bootstrapping.appointment?.node, &context)
        case .datastoreResult:
            records.raiseClaimPriority(cluster, &context)
            cluster.updateAPIServers(in: records.plans.current)
            cluster.updateElectorate(among: members, &context)
            cluster.reportLeaseVoters(&context)
            records.updateControlPlane(mesh, &context)
        case .histories: updateHistories()
        case .site: cluster.publishSite(settings, reachability, peering, &context)
        case .forgotten:
            reportForgottenToCluster()
            forgetAbsentMembers()
        case .forwarding: context.act(.forwardingChanged(stale.takeForwardingChange()))
        }
    }

    /// Pauses or resumes the ledger's replication with a connected member.
    mutating func updateReplication(with id: NodeID) {
        guard let member = members[id] else { return }
        if member.isReplicationPaused {
            records.ledger.peerDisconnected(id)
        } else {
            records.connected(id, &context)
        }
    }

    /// Lets the servers remove forgotten machines from the datastore.
    private mutating func reportForgottenToCluster() {
        guard settings.runsDatastore else { return }
        let forgotten = Set(trust.rules.state.forgotten.keys).filter(isForgotten)
        guard forgotten != cluster.coordinator.forgotten else { return }
        cluster.stepCoordinator(.forgotten(forgotten), &context)
    }

    private func isForgotten(_ machine: NodeID) -> Bool {
        // Without a machine's ledger entries, this node cannot know whether it has returned.
        guard machine != id, trust.rules.state.forgotten[machine] != nil else { return false }
        let version = records.ledger.version(of: machine)
        return version > 0 && trust.rules.state.isForgotten(machine, version: version)
    }

    private mutating func forgetAbsentMembers() {
        let gone = forgetting.update(
            peering, records, trust.rules.state, cluster.coordinator, &context)
        for member in gone {
            peering.forget(member.id)
            records.hide(member.id, member.cause, at: context.now.boot)
            // After a partition, its multicast DNS records may be unchanged and still cached.
            reachability.localDiscovery?.rediscover(at: member.candidates)
            if member.cause == .ephemeral { trust.firstContacts.remove(member.id) }
        }
        guard records.ledger.hasForgottenOwners else { return }
        records.eraseForgotten(&context)
    }

    mutating func updateFounders() {
        let founders = machines.allowedFounders
        guard founders != access.founders else { return }
        access.founders = founders
        cluster.stepBootstrap(.founders(founders), &context)
    }

    private mutating func ownerChanged() {
        let entries = records.ledger.entries(bucket: LedgerBucket.cluster)
        cluster.adoptOwner(trust.rules, rereading: entries, &context)
    }

    mutating func saveFirstContacts(isForced: Bool = false) {
        trust.firstContacts.save(of: id, and: members, isForced: isForced, &context)
    }

    private mutating func publishFacts() {
        records.setForwardedEndpoints(reachability.forwardedEndpoints, &context)
        // A late write would cancel a `forget` entry for this machine.
        guard !peering.isLeaving else { return }
        var facts = records.facts
        facts.release = .current
        facts.logConfirmation = trust.confirmation(at: context.now.boot)
        facts.homeRelay = peering.homeRelay
        facts.unmeteredHomeRelay = peering.unmeteredHomeRelay
        facts.isVisitor = settings.isVisitor
        facts.lacksIPv6 = records.lacksIPv6
        facts.describeDiscovery(reachability.dht)
        routes.describe(in: &facts, settings)
        describeRelayLimit(in: &facts)
        records.publish(facts, &context)
    }
}
