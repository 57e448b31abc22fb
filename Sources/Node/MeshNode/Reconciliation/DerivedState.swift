import MeshBase

/// What a node computes from its other state, in the order of computation.
package enum DerivedState: Int, CaseIterable, Sendable {
    case guests, guestRemovals, addressRange
    /// Requests `addresses` at a limited rate, because that examines every member.
    case memberScan
    case addresses, services, serviceRoutes, names, ownFacts, routes
    case links, homeRelay, neighbors, probePlan, discovery
    case clusterSearch
    case clusterPeers, reachableVoters, bootstrapResult, datastoreResult, histories, site
    /// Comes after the cluster, whose machines are never forgotten.
    case forgotten
    case forwarding
}

/// The derived state that must be computed again.
struct StaleState: Sendable {
    private var bits: UInt32 = 0
    private var forwardingChange: ForwardingChange?

    /// Everything is stale at the start, but the neighbors wait for the first search.
    init() {
        for state in DerivedState.allCases where state != .neighbors { insert(state) }
    }

    mutating func insert(_ states: DerivedState...) {
        for state in states { bits |= 1 << UInt32(state.rawValue) }
        if states.contains(.forwarding) { forwardingChange = .all }
    }

    private mutating func insertTunnel(of member: NodeID) {
        let change = ForwardingChange.tunnels([member]).merged(with: forwardingChange)
        insert(.forwarding)
        forwardingChange = change
    }

    mutating func takeForwardingChange() -> ForwardingChange { forwardingChange.take() ?? .all }

    mutating func popFirst() -> DerivedState? {
        defer { bits &= bits &- 1 }
        return DerivedState(rawValue: bits.trailingZeroBitCount)
    }
}

/// The only place that knows what depends on what.
extension StaleState {
    mutating func invalidate(after change: MemberChange, isFullMesh: Bool, guests: GuestTable) {
        if (change.before?.isConnected == true) != (change.after?.isConnected == true) {
            insert(.links, .probePlan, .discovery, .reachableVoters)
            insert(change.after?.isConnected == true ? .site : .homeRelay)
        }
        guard let old = change.before, let new = change.after, old.certificate == new.certificate
        else {
            let key = (change.after ?? change.before)?.certificate.staticKey
            if let key, guests.hosts[key] != nil { insert(.guests) }
            return insert(
                .guestRemovals, .addressRange, .memberScan, .routes, .discovery, .forgotten,
                .forwarding, .histories)
        }
        if old.state != new.state {
            insert(.addressRange, .memberScan, .serviceRoutes, .routes, .forgotten, .histories)
            if old.isPresent != new.isPresent { insert(.discovery) }
            if isFullMesh || new.isConnected && old.isPresent != new.isPresent {
                insert(.probePlan)
            }
        }
        if !old.hasQueuedPackets, new.hasQueuedPackets { insert(.discovery) }
        if old.hasQueuedTraffic, !new.hasQueuedTraffic { insert(.discovery) }
        if old.facts != new.facts {
            insert(.guestRemovals, .addressRange, .routes, .discovery, .forgotten)
            if isFullMesh || new.isConnected { insert(.probePlan) }
            if old.facts.release != new.facts.release { insert(.datastoreResult, .histories) }
            if old.facts.hostnameClaim != new.facts.hostnameClaim { insert(.memberScan) }
            if old.facts.lacksIPv6 != new.facts.lacksIPv6 { insert(.memberScan) }
            if old.facts.podNetworks != new.facts.podNetworks { insert(.memberScan, .forwarding) }
        }
        if old.record != new.record { insert(.memberScan) }
        if old.hardware != new.hardware || old.record?.hostname != new.record?.hostname {
            insert(.memberScan, .routes)
        }
        if old.ipv4 != new.ipv4 { insert(.forwarding) }
        // The guests' entries depend on every member's check.
        if old.segmentation.verdict != new.segmentation.verdict { insert(.forwarding) }
        if !old.hasTunnel(like: new) { insertTunnel(of: change.id) }
    }

    mutating func invalidate(from old: DerivationInputs, to new: DerivationInputs) {
        if old.revisions.settings != new.revisions.settings {
            insert(
                .memberScan, .ownFacts, .links, .homeRelay, .probePlan, .discovery, .site,
                .forwarding)
        }
        if old.revisions.rules != new.revisions.rules {
            insert(.ownFacts, .routes, .discovery, .forgotten, .forwarding)
        }
        if old.revisions.scans != new.revisions.scans || old.revisions.rules != new.revisions.rules
            || old.ipv4 != new.ipv4 || old.range != new.range
        {
            insert(.addresses, .serviceRoutes, .names, .clusterPeers)
        }
        if old.mayYieldAddress != new.mayYieldAddress { insert(.clusterPeers) }
        if old.revisions.guests != new.revisions.guests { insert(.guests) }
        if old.revisions.names != new.revisions.names { insert(.names) }
        if old.revisions.ledger != new.revisions.ledger {
            insert(.guestRemovals)
            if new.hasRetiredMachines || new.sparesListedMachines { insert(.forgotten) }
        }
        if old.revisions.bootstrap != new.revisions.bootstrap {
            insert(.addressRange, .clusterSearch, .bootstrapResult, .histories)
        }
        if old.reach != new.reach { insert(.clusterSearch) }
        if old.revisions.datastore != new.revisions.datastore {
            insert(.datastoreResult, .histories, .services)
            if new.sparesListedMachines { insert(.forgotten) }
        }
        if old.revisions.summary != new.revisions.summary { insert(.site) }
        if old.revisions.services != new.revisions.services { insert(.services) }
        if old.revisions.paths != new.revisions.paths || old.apiServers != new.apiServers
            || old.machinesOutOfService != new.machinesOutOfService
        {
            insert(.serviceRoutes)
        }
        if old.publishedServices != new.publishedServices { insert(.serviceRoutes, .routes) }
        if old.usableServices != new.usableServices
            || old.publishedServices != new.publishedServices
        {
            insert(.names, .forwarding)
        }
        if old.nextSearch != new.nextSearch {
            insert(
                .ownFacts, .links, .homeRelay, .neighbors, .probePlan, .discovery, .site,
                .forgotten, .serviceRoutes, .histories)
        }
        if old.links != new.links || old.homeRelay != new.homeRelay { insert(.probePlan) }
        if old.ipv4 != new.ipv4 || old.range != new.range { insert(.addressRange, .forwarding) }
        if old.isVoter != new.isVoter || old.listedClaims != new.listedClaims
            || old.contestedPriority != new.contestedPriority
        {
            insert(.memberScan)
        }
        if old.guests != new.guests { insert(.memberScan, .forwarding) }
        if old.ephemeral != new.ephemeral { insert(.discovery, .forgotten) }
        if new.hasMachinesForgottenByPeers { insert(.forgotten) }
        if old.host != new.host { insert(.ownFacts, .routes, .forwarding) }
        if old.lacksIPv6 != new.lacksIPv6 { insert(.names, .ownFacts) }
        if old.interfaces != new.interfaces || old.isHeld != new.isHeld { insert(.site) }
        if old.hasLeftCluster != new.hasLeftCluster { insert(.links, .site) }
        if old.isLinkCrowded != new.isLinkCrowded || old.isDHTOnline != new.isDHTOnline
            || old.revisions.paths != new.revisions.paths
        {
            insert(.discovery)
        }
        if old.forwardedEndpoints != new.forwardedEndpoints || old.homeRelay != new.homeRelay
            || old.isLogSaved != new.isLogSaved || old.discoveryRole != new.discoveryRole
            || old.soughtMembers != new.soughtMembers || old.meetingRequest != new.meetingRequest
            || old.unreachedMachines != new.unreachedMachines
            || old.unmeteredHomeRelay != new.unmeteredHomeRelay
        {
            insert(.ownFacts)
        }
        if old.forwarding != new.forwarding { insert(.forwarding) }
    }

    /// Invalidates the state whose computation was postponed until now.
    mutating func invalidateDue(
        _ zone: ZoneContent, _ forgetting: Forgetting, _ services: Services, _ context: StepContext
    ) {
        if context.isDue(zone.scanDue) { insert(.memberScan) }
        if context.isDue(zone.tableDue) { insert(.names) }
        if context.isDue(services.deadline) { insert(.serviceRoutes) }
        if context.isDue(forgetting.deadline) { insert(.forgotten) }
    }
}

extension Member {
    fileprivate func hasTunnel(like other: Member) -> Bool {
        sending == other.sending && sessions == other.sessions && endpoint == other.endpoint
            && endpointRevision == other.endpointRevision
            && pathMTU?.limit == other.pathMTU?.limit && propagatesECN == other.propagatesECN
            && reassemblesFragments == other.reassemblesFragments
            && (state == .alive) == (other.state == .alive)
    }
}
