import MeshBase
import NetAddress

/// What Kubernetes has set up for pods on this machine.
package struct LocalPods: Hashable, Sendable {
    /// A network that the kernel sends into the mesh by a gateway there, as flannel's backend
    /// `host-gw` writes it for the pods of each other machine.
    package struct Route: Hashable, Sendable {
        package var network: IPPrefix
        package var gateway: IPAddress

        package init(_ network: IPPrefix, by gateway: IPAddress) {
            self.network = network
            self.gateway = gateway
        }
    }

    /// The networks of this machine's own pods.
    package var networks: [IPPrefix]
    package var routes: [Route]

    package init(networks: [IPPrefix] = [], routes: [Route] = []) {
        self.networks = networks
        self.routes = routes
    }
}

/// Which networks of pods belong to which member, so that their packets pass the tunnel as they
/// are.
///
/// Two have to agree: the member says that these are its pods, and this machine's own Kubernetes
/// sends their packets to that member's address. So no member takes a LAN, or another one's pods,
/// by claiming them, and on a machine that is not in the cluster nobody has any.
struct PodRoutes: Sendable {
    private(set) var local: LocalPods
    private var networks: [IPAddress: [IPPrefix]] = [:]
    /// Machines that were refused as parts of the cluster since their release knows none of this.
    var outdated: Set<NodeID> = []

    init(_ local: LocalPods) {
        self.local = local
        networks = Self.byGateway(local)
    }

    mutating func update(_ local: LocalPods) {
        self.local = local
        networks = Self.byGateway(local)
    }

    private static func byGateway(_ local: LocalPods) -> [IPAddress: [IPPrefix]] {
        Dictionary(grouping: local.routes, by: \.gateway).mapValues { $0.map(\.network) }
    }

    /// What Kubernetes sends to members, whoever has it. A default route there is none of its own.
    var routed: [IPPrefix] {
        local.routes.map(\.network).filter { RouteRules.refusalEverywhere(of: $0) == nil }
    }

    /// - Parameters:
    ///   - claimed: the networks that the member says are its pods'.
    ///   - addresses: the member's in the mesh.
    ///   - mesh: the blocks of the mesh's own addresses, which are never pods'.
    func networks(
        claimed: [IPPrefix], at addresses: [IPAddress], mesh: [IPPrefix]
    ) -> [IPPrefix] {
        addresses.flatMap { networks[$0] ?? [] }.filter { network in
            claimed.contains(network) && !mesh.contains(where: network.overlaps)
                && RouteRules.refusalEverywhere(of: network) == nil
        }
    }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for network in local.networks { fingerprint.mix("\(network)") }
        for route in local.routes { fingerprint.mix("\(route.network) \(route.gateway)") }
    }
}
