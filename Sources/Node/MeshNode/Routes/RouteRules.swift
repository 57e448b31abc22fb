import MeshBase
import NetAddress

/// Rejects unsafe subnet routes, even if the configuration accepts them.
package struct RouteRules: Sendable {
    /// The networks that this machine reaches without the mesh, except for default routes.
    package var outside: [OutsideNetwork]
    /// The mesh's own prefixes.
    package var mesh: [IPPrefix]
    /// The pod CIDRs that Kubernetes routes to members.
    package var pods: [IPPrefix]
    /// The members' current underlay addresses.
    package var endpoints: [(address: IPAddress, member: NodeID)]

    package init(
        outside: [OutsideNetwork] = [], mesh: [IPPrefix] = [],
        pods: [IPPrefix] = [], endpoints: [(address: IPAddress, member: NodeID)] = []
    ) {
        self.outside = outside
        self.mesh = mesh
        self.pods = pods
        self.endpoints = endpoints
    }

    package func refusal(of network: IPPrefix) -> RouteRejection? {
        if let refusal = RouteRules.unconditionalRejection(of: network) { return refusal }
        if let block = mesh.first(where: network.overlaps) { return .mesh(block) }
        if let block = pods.first(where: network.overlaps) { return .pods(block) }
        if let own = outside.first(where: {
            $0.source != .announcement && $0.block.overlaps(network)
        }) {
            return .ownNetwork(own)
        }
        return endpoints.first { network.contains($0.address) }
            .map { .endpoint($0.address, $0.member) }
    }

    /// Returns why `network` is an invalid subnet route on any machine, or `nil`.
    package static func unconditionalRejection(of network: IPPrefix) -> RouteRejection? {
        if defaults.contains(where: { network.length <= $0.length && network.contains($0.address) })
        {
            return .defaultRoute
        }
        return special.first { $0.block.overlaps(network) }.map { .special($0.block, $0.name) }
    }

    /// Prefixes that amount to a default route. 2000::/3 is all IPv6 global unicast (RFC 4291).
    private static let defaults = ["0.0.0.0/0", "2000::/3"].compactMap { IPPrefix($0) }

    /// The special-purpose blocks of RFC 6890 that routers do not forward.
    private static let special: [(block: IPPrefix, name: String)] = [
        ("0.0.0.0/8", "reserved for the local host"), ("127.0.0.0/8", "loopback"),
        ("169.254.0.0/16", "link-local"), ("224.0.0.0/4", "multicast"), ("240.0.0.0/4", "reserved"),
        ("::/127", "loopback"), ("::ffff:0:0/96", "IPv4-mapped"), ("fe80::/10", "link-local"),
        ("ff00::/8", "multicast"),
    ].compactMap { text, name in IPPrefix(text).map { ($0, name) } }
}

/// The reason why a subnet route is rejected.
package enum RouteRejection: Hashable, Sendable {
    case defaultRoute
    /// A block that routers do not forward, and its purpose.
    case special(IPPrefix, String)
    case mesh(IPPrefix)
    case pods(IPPrefix)
    case ownNetwork(OutsideNetwork)
    /// The tunnel to a member would be routed through itself.
    case endpoint(IPAddress, NodeID)
    /// More than ``Routes/limit``.
    case tooMany

    /// Describes the reason and its fix, as a fragment to embed in a sentence.
    ///
    /// - Parameter name: returns a member's display name.
    package func text(name: (NodeID) -> String) -> String {
        switch self {
        case .defaultRoute: "it is a default route; use --exit-node to route Internet traffic"
        case .special(let block, let purpose): "it overlaps \(block), which is \(purpose)"
        case .mesh(let block): "it overlaps the mesh's address range \(block)"
        case .pods(let block): "it overlaps the cluster's pod range \(block)"
        case .ownNetwork(let own): "it overlaps the local route \(own)"
        case .endpoint(let address, let member):
            "it contains \(address), the endpoint of \(name(member)), which would cause a "
                + "routing loop"
        case .tooMany: "a node accepts at most \(Routes.limit) subnet routes"
        }
    }
}
