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
        let clusterOffers = services.clusterNetworkOffers(cluster, machines, paths, at: now)
        clusterNetworks = Set(clusterOffers.keys)
        offers.merge(clusterOffers) { $1 }
        update(offers, routeRules(machines, paths), name: machines.label, &context)
        if let service = services.clusterIPs, let range = service.prefixes.first,
            clusterOffers[range] != nil
        {
            routers[range] = machines.members.keys.filter {
                service.machines.contains($0.bytes.prefix64)
            }
        }
        anycastRoutes = routers.sorted { $0.key < $1.key }.compactMap {
            anycastRoute(to: $0.key, through: $0.value, machines, at: now)
        }
        updateResolvers(
            services.clusterResolver(routedSubnets: routedSubnets, machines)
                + machines.resolverRoutes(for: routedSubnets, outside: names), &context)
    }

    /// Returns `nil` if the subnet's flows need not be pinned.
    ///
    /// - Parameter routers: including the absent ones.
    private func anycastRoute(
        to network: IPPrefix, through routers: [NodeID], _ machines: MachineDirectory,
        at now: BootInstant
    ) -> AnycastRoute? {
        // Without NAT, any router can take over a connection.
        let hasState =
            clusterNetworks.contains(network)
            || routers.contains { !machines.facts(of: $0).routesWithoutNAT }
        guard hasState, refusals[network] == nil else { return nil }
        let route = machines.anycastRoute(
            network, via: nextHops[network], keepers: machines.keepers(among: routers, at: now),
            at: now)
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
        return routers.sorted { $0.key < $1.key }.map { network, routers in
            RouteStatus(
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
            return advertised(machines.settings).contains(network) ? .offeredHere : .detached
        }
        if let carrier = nextHops[network] { return .carried(by: carrier.machine) }
        if let refusal = refusals[network] {
            let names = machines.hostnames
            return .refused(refusal.text { names[$0] ?? $0.short })
        }
        return machines.settings.accepts(network) ? .unreached : .notAccepted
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
