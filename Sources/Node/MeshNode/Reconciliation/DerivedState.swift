import MeshBase

/// What a node computes from its other state, in the order of computation.
enum DerivedState: Int, CaseIterable, Sendable {
    case guests, addressRange
    /// Requests `addresses` at a limited rate, because that examines every member.
    case memberScan
    case addresses, services, serviceRoutes, names, ownFacts, routes
    case homeRelay, neighbors, probePlan, discovery
    case clusterPeers, reachableVoters, bootstrapResult, datastoreResult, site
    /// Comes after the cluster, whose machines are never forgotten.
    case forgotten
    case forwarding
}

/// The derived state that must be computed again.
struct StaleState: Sendable {
    private var bits: UInt32 = 0

    mutating func insert(_ states: DerivedState...) {
        for state in states { bits |= 1 << UInt32(state.rawValue) }
    }

    mutating func popFirst() -> DerivedState? {
        defer { bits &= bits &- 1 }
        return DerivedState(rawValue: bits.trailingZeroBitCount)
    }
}

/// The only place that knows what depends on what.
extension StaleState {
    mutating func invalidate(after change: MemberChange, isFullMesh: Bool) {
        if (change.before?.isConnected == true) != (change.after?.isConnected == true) {
            insert(.probePlan, .discovery, .reachableVoters)
            insert(change.after?.isConnected == true ? .site : .homeRelay)
        }
        guard let old = change.before, let new = change.after, old.certificate == new.certificate
        else {
            return insert(.guests, .memberScan, .routes, .discovery, .forgotten, .forwarding)
        }
        if old.state != new.state {
            insert(.memberScan, .serviceRoutes, .routes, .forgotten)
            if isFullMesh { insert(.probePlan) }
        }
        if old.facts != new.facts {
            insert(.guests, .addressRange, .routes, .discovery, .forgotten)
            if isFullMesh || new.isConnected { insert(.probePlan) }
            if old.facts.podNetworks != new.facts.podNetworks { insert(.memberScan, .forwarding) }
        }
        if old.record != new.record || old.routesPods != new.routesPods { insert(.memberScan) }
        if !old.isForwarded(like: new) { insert(.forwarding) }
    }

    mutating func invalidate(from old: DerivationInputs, to new: DerivationInputs) {
        if old.revisions.settings != new.revisions.settings {
            insert(.memberScan, .ownFacts, .homeRelay, .probePlan, .site, .forwarding)
        }
        if old.revisions.rules != new.revisions.rules {
            insert(.addresses, .ownFacts, .routes, .discovery, .forgotten, .forwarding)
        }
        if old.revisions.ledger != new.revisions.ledger {
            insert(.guests)
            if new.hasRetiredMachines { insert(.forgotten) }
        }
        if old.revisions.bootstrap != new.revisions.bootstrap {
            insert(.addressRange, .bootstrapResult)
        }
        if old.revisions.datastore != new.revisions.datastore {
            insert(.datastoreResult, .services)
        }
        if old.revisions.services != new.revisions.services { insert(.services) }
        if old.revisions.paths != new.revisions.paths { insert(.serviceRoutes) }
        if old.publishedServices != new.publishedServices { insert(.serviceRoutes, .routes) }
        if old.usableServices != new.usableServices { insert(.names, .forwarding) }
        if old.nextSearch != new.nextSearch {
            insert(
                .ownFacts, .homeRelay, .neighbors, .probePlan, .discovery, .site, .forgotten,
                .serviceRoutes)
        }
        if old.ipv4 != new.ipv4 || old.range != new.range { insert(.addresses, .forwarding) }
        if old.isVoter != new.isVoter || old.listedClaims != new.listedClaims {
            insert(.memberScan)
        }
        if old.guests != new.guests { insert(.memberScan, .forwarding) }
        if new.hasNewRecords, !old.hasNewRecords { insert(.names) }
        if old.host != new.host { insert(.ownFacts, .routes, .forwarding) }
        if old.interfaces != new.interfaces || old.isHeld != new.isHeld { insert(.site) }
        if old.isLinkCrowded != new.isLinkCrowded { insert(.discovery) }
        if old.mappedAddress != new.mappedAddress { insert(.ownFacts) }
        if old.forwarding != new.forwarding { insert(.forwarding) }
    }
}

extension Member {
    fileprivate func isForwarded(like other: Member) -> Bool {
        sending == other.sending && sessions == other.sessions && endpoint == other.endpoint
            && endpointRevision == other.endpointRevision && ipv4 == other.ipv4
            && pathMTU?.limit == other.pathMTU?.limit && propagatesECN == other.propagatesECN
            && reassemblesFragments == other.reassemblesFragments
            && segmentation.isUsable == other.segmentation.isUsable
    }
}
