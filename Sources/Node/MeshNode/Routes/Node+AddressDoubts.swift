import DNS
import NetAddress

/// Why members may not get to an address that somebody publishes.
package enum AddressDoubt: Hashable, Sendable {
    /// It means another machine to each who uses it.
    case local
    /// No machine that is there offers a network with it.
    case notOffered
}

extension Node {
    /// What speaks against an address in the mesh's zone; `nil` for one that members can get to, as far
    /// as this machine knows.
    package func doubt(about address: IPAddress) -> AddressDoubt? {
        if address.isLoopback || address.isLinkLocal || address.isUnspecified { return .local }
        let others = members.values.filter(\.isPresent).map(\.facts)
        let offered = routes.offered + others.flatMap(\.offeredNetworks)
        // Those of a cluster that routes to them; its own machines get there.
        let pods = routes.pods.local.networks + others.flatMap { $0.podNetworks ?? [] }
        let isReached = (meshBlocks + offered + pods).contains { $0.contains(address) }
        return isReached || !isLocalOnly(address) ? nil : .notOffered
    }
}
