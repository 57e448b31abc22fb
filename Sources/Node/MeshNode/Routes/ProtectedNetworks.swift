import MeshBase
import NetAddress

/// The destinations whose packets use the tunnel, or else are dropped.
package struct ProtectedNetworks: Codable, Hashable, Sendable {
    /// The mesh's address ranges, and the pod networks of this machine's cluster.
    package var ranges: [IPPrefix] = []
    /// The accepted subnets, whether or not they have a router now.
    package var subnets: [IPPrefix] = []
    /// The pod and Service ranges of `--cluster-network`.
    package var clusterNetworks: [IPPrefix] = []
    /// The ClusterIPs of this machine's cluster. They need a route while Kubernetes runs, because
    /// it translates them only after the route lookup.
    package var serviceRange: IPPrefix?

    package init() {}

    /// Everything but ``serviceRange``.
    package var all: [IPPrefix] { ranges + subnets + clusterNetworks }

    /// What stays protected after a clean stop, and at the next boot.
    package func remaining(under settings: LastingSettings) -> ProtectedNetworks {
        var result = settings.isInstalled ? self : ProtectedNetworks()
        result.subnets = subnets.filter(settings.acceptedNetworks.cover)
        result.clusterNetworks = settings.routesClusterNetwork ? clusterNetworks : []
        return result
    }
}

/// The settings that are installed or stored, as opposed to those of one foreground run.
package struct LastingSettings: Codable, Hashable, Sendable {
    /// Whether the node is the installed service.
    package var isInstalled: Bool = false
    package var acceptedNetworks: [IPPrefix] = []
    package var routesClusterNetwork: Bool = false
    package var hasKillSwitch: Bool = false

    package init() {}

    package init(_ settings: NodeSettings, isInstalled: Bool) {
        self.isInstalled = isInstalled
        acceptedNetworks = settings.acceptedNetworks
        routesClusterNetwork = settings.routesClusterNetwork
        hasKillSwitch = settings.exitNode != nil && settings.exitFallback == .block
    }
}

extension Node {
    /// The interpreter saves them, and restores them before the first input of the next run.
    package var subnetClaims: SubnetClaims {
        get { routes.claims }
        set { routes.claims = newValue }
    }

    /// Examines every member, so do not call it for every input.
    ///
    /// - Parameter trusted: the networks that the operator routes outside the mesh.
    package func protectedNetworks(trusted: [IPPrefix] = []) -> ProtectedNetworks {
        let machines = machines
        var result = ProtectedNetworks()
        // A range that the node has left to the LAN, or that the LAN covers, stays with the LAN.
        let shared = rangeOverlap(trusted: trusted).subnets + trusted
        result.ranges = machines.meshPrefixes.filter {
            (ipv4 != nil || !$0.address.isIPv4) && !shared.cover($0)
        }
        result.subnets = routes.heldSubnets(among: routes.claims.routers.keys, machines)
            .filter(settings.accepts)
        if settings.routesClusterNetwork {
            result.clusterNetworks = routes.heldSubnets(
                among: routes.claims.clusterNetworks, machines)
        }
        guard settings.runsDatastore, !cluster.coordinator.hasLeftCluster,
            !routes.pods.local.networks.isEmpty
        else { return result }
        result.serviceRange = services.clusterIPs?.prefixes.first
        let nodes = cluster.servers + cluster.coordinator.view.agents.map(\.node)
        let pods = nodes.flatMap { members[$0]?.facts.podNetworks ?? [] }.filter { network in
            // Some plugins have one wide route for the pods of all machines.
            let hasWiderRoute = routes.outside.contains {
                $0.block != network && $0.block.covers(network)
            }
            return network.length >= 16 && network.address.isPrivate && !hasWiderRoute
                && !trusted.cover(network)
        }
        result.ranges += Set(pods).sorted()
        return result
    }

    /// The underlay addresses of members that lie in these networks, sorted.
    package func memberAddresses(in networks: [IPPrefix]) -> [IPAddress] {
        guard !networks.isEmpty else { return [] }
        let addresses = members.values.flatMap { $0.candidates.map(\.ip) }
        return Set(addresses.filter { networks.cover(IPPrefix(host: $0)) }).sorted()
    }

    /// Records the advertised subnets to which this machine's host does not forward.
    package mutating func setFailingSubnets(_ networks: Set<IPPrefix>) {
        guard networks != routes.failing else { return }
        routes.failing = networks
        reconcile(.ownFacts)
    }
}

extension Routes {
    /// Returns the claimed subnets that no local network replaces, sorted.
    func heldSubnets(among claimed: some Sequence<IPPrefix>, _ machines: MachineDirectory)
        -> [IPPrefix]
    {
        let rules = RouteRules(outside: outside, mesh: machines.meshPrefixes, pods: pods.routed)
        return claimed.filter { rules.refusal(of: $0) == nil }.sorted()
    }
}
