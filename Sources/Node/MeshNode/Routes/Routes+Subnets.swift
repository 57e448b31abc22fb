import DNS
import Membership
import MeshBase
import NetAddress
import PathDiscovery
import WireGuard

/// Selects and reports subnet routes.
extension Routes {
    /// The subnets that this machine currently routes through members, sorted.
    var routedSubnets: [IPPrefix] { nextHops.keys.sorted() }

    /// Reselects the next hop of each subnet.
    mutating func selectNextHops(
        names: NameTable, _ services: Services, _ cluster: Cluster, _ machines: MachineDirectory,
        _ paths: PathFinder, _ context: inout StepContext
    ) {
        let now = context.now.boot
        var offers: [IPPrefix: [RouteCandidate]] = [:]
        var routers: [IPPrefix: [NodeID]] = [:]
        var failedOver: [IPPrefix: [NodeID]] = [:]
        for (node, member) in machines.members {
            let networks = member.facts.offeredNetworks.filter {
                machines.settings.accepts($0) && machines.mayAdvertise($0, node)
            }
            guard !networks.isEmpty else { continue }
            let candidate = machines.routeCandidate(node, paths, at: now)
            for network in networks {
                offers[network, default: []] += candidate
                routers[network, default: []].append(node)
            }
        }
        for (network, candidates) in offers {
            let isFailing = { (node: NodeID) in machines.fails(node, toForwardTo: network) }
            guard candidates.contains(where: { $0.isResponsive && !isFailing($0.machine) }) else {
                continue
            }
            offers[network] = candidates.filter { !isFailing($0.machine) }
            failedOver[network] = routers[network]?.filter(isFailing)
        }
        let clusterOffers = services.clusterNetworkOffers(cluster, machines, paths, at: now)
        clusterNetworks = Set(clusterOffers.keys)
        offers.merge(clusterOffers) { $1 }
        update(offers, routeRules(machines, paths), name: machines.label, &context)
        var updated = claims
        updated.update(self, machines)
        if updated != claims {
            claims = updated
            context.act(.forwardingChanged(.all))
        }
        if let service = services.clusterIPs, let range = service.prefixes.first,
            clusterOffers[range] != nil
        {
            routers[range] = machines.members.keys.filter {
                service.machines.contains($0.bytes.prefix64)
            }
        }
        anycastRoutes = routers.sorted { $0.key < $1.key }.compactMap {
            anycastRoute(
                to: $0.key, through: $0.value, replaced: failedOver[$0.key] ?? [], machines,
                at: now)
        }
        // Without their DNS servers, the names of unreachable subnets would go to the LAN's.
        let routed = routedSubnets
        let held = heldSubnets(among: claims.clusterNetworks.union(claims.routers.keys), machines)
        let subnets = routed + held.filter { nextHops[$0] == nil }
        updateResolvers(
            services.clusterResolver(routedSubnets: subnets, machines)
                + machines.resolverRoutes(for: subnets, outside: names), &context)
    }

    /// Returns `nil` if the subnet's flows need not be pinned.
    ///
    /// - Parameter routers: including the absent ones.
    /// - Parameter replaced: those of them that lose their flows, because they do not forward.
    private func anycastRoute(
        to network: IPPrefix, through routers: [NodeID], replaced: [NodeID],
        _ machines: MachineDirectory, at now: BootInstant
    ) -> AnycastRoute? {
        // Without NAT, any router can take over a connection.
        let hasState =
            clusterNetworks.contains(network)
            || routers.contains { !machines.facts(of: $0).routesWithoutNAT }
        guard hasState, refusals[network] == nil else { return nil }
        let keepers = machines.keepers(among: routers.filter { !replaced.contains($0) }, at: now)
        var route = machines.anycastRoute(
            network, via: nextHops[network], keepers: keepers, at: now)
        // No router is merely slow to reconnect if all others have reported their failure.
        if !replaced.isEmpty, keepers.count == 1 { route.movesFlows = true }
        // Just after a start, a second router may still be unknown.
        return routers.count > 1 || !route.movesFlows ? route : nil
    }

    private func routeRules(_ machines: MachineDirectory, _ paths: PathFinder) -> RouteRules {
        RouteRules(
            outside: outside, mesh: machines.meshPrefixes, pods: pods.routed,
            endpoints: machines.presentMembers.compactMap { node in
                guard let address = machines.members[node]?.endpoint, !address.isRelayed else {
                    return nil
                }
                return (paths.remote(of: address).ip.unmapped, node)
            })
    }

    /// The status of every advertised subnet, sorted.
    func routeStatus(_ machines: MachineDirectory) -> [RouteStatus] {
        var routers = Dictionary(
            uniqueKeysWithValues: machines.settings.subnets.map { ($0, [machines.id]) })
        var dead: [IPPrefix: [NodeID]] = [:]
        for node in machines.members.keys.sorted() {
            guard let member = machines.members[node] else { continue }
            for network in member.facts.offeredNetworks {
                if member.isPresent {
                    routers[network, default: []].append(node)
                } else if member.state == .dead, machines.settings.accepts(network) {
                    dead[network, default: []].append(node)
                }
            }
        }
        for (network, nodes) in dead {
            let isAllowed = { machines.mayAdvertise(network, $0) }
            let isServed = routers[network]?.contains { $0 == machines.id || isAllowed($0) }
            // A router that the access policy denies must not hide the outage of an allowed one.
            if isServed == nil {
                routers[network] = nodes
            } else if isServed == false, nodes.contains(where: isAllowed) {
                routers[network] = nodes.filter(isAllowed)
            }
        }
        for (network, nodes) in claims.routers
        where routers[network] == nil && machines.settings.accepts(network) {
            routers[network] = nodes.sorted()
        }
        return routers.sorted { $0.key < $1.key }.map { network, all in
            // A router that does not forward is no standby.
            let carrier = nextHops[network]?.machine
            let isServed = carrier.map { !machines.fails($0, toForwardTo: network) } ?? false
            let routers = isServed ? all.filter { !machines.fails($0, toForwardTo: network) } : all
            return RouteStatus(
                network: network, lan: machines.lan(of: network), offeredBy: routers,
                acceptedBy: machinesAccepting(network, machines),
                resolvers: machines.resolvers(of: network),
                state: routeState(of: network, offeredBy: routers, machines))
        }
    }

    private func machinesAccepting(_ network: IPPrefix, _ machines: MachineDirectory) -> [NodeID] {
        machines.presentMembers.filter { machines.facts(of: $0).acceptedNetworks.cover(network) }
    }

    private func routeState(
        of network: IPPrefix, offeredBy routers: [NodeID], _ machines: MachineDirectory
    ) -> RouteStatus.State {
        let isOwn = machines.settings.subnets.contains(network)
        if !(isOwn ? [machines.id] : routers).contains(where: { machines.mayAdvertise(network, $0) }
        ) {
            return .denied
        }
        if isOwn {
            guard advertised(machines.settings).contains(network) else { return .detached }
            return failing.contains(network) ? .notForwarded : .offeredHere
        }
        if let carrier = nextHops[network]?.machine {
            return machines.fails(carrier, toForwardTo: network)
                ? .notForwarded : .carried(by: carrier)
        }
        if let refusal = refusals[network] {
            let names = machines.hostnames
            return .refused(refusal.text { names[$0] ?? $0.short })
        }
        guard machines.settings.accepts(network) else { return .notAccepted }
        let isDetached = routers.contains {
            machines.members[$0]?.isPresent == true && machines.fails($0, toForwardTo: network)
        }
        return isDetached ? .notForwarded : .unreached
    }
}

extension MachineDirectory {
    fileprivate func fails(_ router: NodeID, toForwardTo network: IPPrefix) -> Bool {
        members[router]?.facts.failingNetworks.contains(network) ?? false
    }
}

/// The status of a subnet route.
package struct RouteStatus: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        /// This machine advertises the subnet.
        case offeredHere
        /// This machine is configured to advertise it, but has lost its route or cannot forward.
        case detached
        case carried(by: NodeID)
        /// The route is accepted, but has no reachable router.
        case unreached
        /// Its router is online, but reports that it cannot forward to the subnet.
        case notForwarded
        /// The route matches the accepted prefixes but was rejected, for this reason.
        case refused(String)
        /// The access policy does not allow the routers to advertise the subnet.
        case denied
        case notAccepted
    }

    package var network: IPPrefix
    /// The real LAN, if ``network`` is another prefix that it is advertised under.
    package var lan: IPPrefix?
    /// The present routers, this machine first, or the dead ones if no allowed one is present.
    package var offeredBy: [NodeID]
    /// The other present machines that are configured to accept the route.
    package var acceptedBy: [NodeID]
    /// The subnet's DNS servers and their domains.
    package var resolvers: [NetworkResolver]
    package var state: State
}
