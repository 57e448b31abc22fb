import MeshBase
import NetAddress

/// The pod networking that Kubernetes has configured on this machine.
package struct LocalPods: Hashable, Sendable {
    /// A kernel route via a gateway in the mesh, as flannel's `host-gw` backend installs for each
    /// other machine's pods.
    package struct Route: Hashable, Sendable {
        package var network: IPPrefix
        package var gateway: IPAddress

        package init(_ network: IPPrefix, by gateway: IPAddress) {
            self.network = network
            self.gateway = gateway
        }
    }

    /// This machine's pod CIDRs.
    package var networks: [IPPrefix]
    package var routes: [Route]
    package var plugin: PodPlugin?

    package init(networks: [IPPrefix] = [], routes: [Route] = [], plugin: PodPlugin? = nil) {
        self.plugin = plugin
        self.networks = networks
        self.routes = routes
    }
}

/// Maps pod CIDRs to members, so that pod packets cross the tunnel without encapsulation.
///
/// Two sources must agree: the member claims the CIDR, and the local Kubernetes routes it via that
/// member's address. A member therefore cannot hijack a LAN or another member's pods with a claim,
/// and a machine outside the cluster has no pod routes.
struct PodRoutes: Sendable {
    private(set) var local = LocalPods()
    private var networks: [IPAddress: [IPPrefix]] = [:]

    init(_ local: LocalPods) { update(local) }

    mutating func update(_ local: LocalPods) {
        self.local = local
        networks = Dictionary(grouping: local.routes, by: \.gateway).mapValues { $0.map(\.network) }
    }

    /// All prefixes that Kubernetes routes to members, claimed or not. Excludes default routes.
    var routed: [IPPrefix] {
        local.routes.map(\.network).filter { RouteRules.unconditionalRejection(of: $0) == nil }
    }

    /// - Parameters:
    ///   - claimed: the pod CIDRs that the member claims.
    ///   - addresses: the member's mesh addresses.
    ///   - mesh: the mesh's own prefixes, which are never pod CIDRs.
    func networks(
        claimed: [IPPrefix], at addresses: [IPAddress], mesh: [IPPrefix]
    ) -> [IPPrefix] {
        addresses.flatMap { networks[$0] ?? [] }.filter { network in
            claimed.contains(network) && !mesh.contains(where: network.overlaps)
                && RouteRules.unconditionalRejection(of: network) == nil
        }
    }
}
