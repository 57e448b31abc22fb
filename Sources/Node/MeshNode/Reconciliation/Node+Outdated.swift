import Bootstrap
import Membership
import MeshBase

/// Finds missing dependencies for the simulator, by deriving state again in a copy of the node.
///
/// The copy's clock is set back to the last computation, so time alone changes nothing. Path
/// measurements are sampled with each search for neighbors, so what they decide is not compared.
/// The copy handles no events, because it shares the sessions and their counters with the node.
extension Node {
    /// Whether `state` differs from what its inputs yield, which means that a dependency is missing.
    package func isOutdated(_ state: DerivedState) -> Bool {
        guard records.isSettled, supersededBy == nil else { return false }
        var copy = self
        // At an earlier time, the rate limit would postpone the names.
        if state != .names { copy.context.now = derivedAt[state.rawValue] }
        return !copy.isCurrent(state)
    }

    private mutating func isCurrent(_ state: DerivedState) -> Bool {
        switch state {
        case .guests: return keeps(state) { $0.guests.book }
        case .guestRemovals, .addressRange, .names, .ownFacts:
            reconcile(state)
            return hasNoEffects
        case .memberScan:
            // It has no value. A missed scan shows in the addresses, the names or the cluster's peers.
            return true
        case .addresses: return keeps(state) { $0.guests.addresses } && hasNoEffects
        case .services: return keeps(state) { $0.services.published }
        case .serviceRoutes:
            let isPresent = services.prefixes.keys.allSatisfy {
                $0 == id || members[$0]?.isPresent == true
            }
            let routed = Set(services.nextHops.keys)
            return isPresent && keeps(state) { $0.services.usable }
                && routed == Set(services.nextHops.keys)
        case .routes: return areRoutesCurrent()
        case .links:
            // They are sampled with each search, like the paths.
            return true
        case .homeRelay:
            guard let relay = peering.homeRelay, !peering.isLeaving else { return true }
            return settings.isMetered && peering.connected.contains(relay)
        case .neighbors: return context.now.boot >= peering.searches.last
        case .probePlan: return keeps(state) { $0.connectedProbePlan }
        case .discovery:
            return keeps(state) {
                [
                    $0.reachability.isIsolated, $0.reachability.isFullMesh,
                    $0.peering.neighborhood.isLinkCrowded,
                ]
            } && hasNoEffects
        case .clusterSearch: return keeps(state) { $0.cluster.bootstrapping.priorCluster }
        case .clusterPeers:
            // Every input makes the cores run their timers, so their copy of it is compared.
            let revoked = trust.rules.state.revoked
            let peers = machines.clusterPeers(records).filter {
                $0.id == id || !revoked.contains($0.id)
            }
            let known = cluster.coordinator.peers
            return known.count == peers.count && peers.allSatisfy { known[$0.id] == $0 }
                && cluster.coordinator.revoked == revoked
                && cluster.coordinator.serverTarget == trust.rules.state.serverTarget
                && access.founders == machines.allowedFounders
        case .reachableVoters:
            return cluster.holdsBootstrap
                || cluster.bootstrapping.reachable == peering.connected.sorted()
        case .bootstrapResult:
            let summary = cluster.summary
            return keeps(state) { $0.peering.neighborhood.election }
                && cluster.summary == summary
                && hasNoEffects
        case .datastoreResult:
            let (priority, servers) = (records.address.priority, cluster.api.servers)
            return keeps(state) { $0.cluster.leases.voterCandidates }
                && (priority, servers) == (records.address.priority, cluster.api.servers)
        case .histories: return keeps(state) { $0.cluster.bootstrapping.isSplit }
        case .site:
            guard settings.runsDatastore || settings.site != nil else { return true }
            return keeps(state) { $0.cluster.localSite }
        case .forgotten:
            let due = forgetting.deadline ?? .distantFuture
            reconcile(state)
            return !peering.known.hasChanges && due <= forgetting.deadline ?? .distantFuture
        case .forwarding:
            // The interpreter holds the published table, so the simulator compares it.
            return true
        }
    }

    /// Derives `state` again, and returns whether `value` stays the same.
    private mutating func keeps<Value: Equatable>(_ state: DerivedState, _ value: (Node) -> Value)
        -> Bool
    {
        let former = value(self)
        reconcile(state)
        return value(self) == former
    }

    private var hasNoEffects: Bool { !context.hasOutputs && !peering.known.hasChanges }

    /// The routes and the exit node are polled while they have a deadline. Without one, they must
    /// have nothing to do.
    private mutating func areRoutesCurrent() -> Bool {
        let (areRoutesIdle, isExitIdle) = (routes.deadline == nil, routes.exit.deadline == nil)
        reconcile(.routes)
        if areRoutesIdle { runRouteTimer() }
        if isExitIdle { runExitTimer() }
        return hasNoEffects && (!areRoutesIdle || routes.deadline == nil)
            && (!isExitIdle || routes.exit.deadline == nil)
    }

    /// The plan for the members that are connected over unmetered links. For the others, it is as of
    /// the last search.
    private var connectedProbePlan: ProbePlan {
        let unmetered = peering.connected.filter {
            peering.homeRelay == nil && members[$0]?.facts.homeRelay == nil
        }
        let plan = peering.swim.plan
        return ProbePlan(
            targets: plan.targets.intersection(unmetered),
            critical: plan.critical.intersection(unmetered))
    }
}
