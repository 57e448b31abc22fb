import DNS
import NetAddress

/// The reason why members may be unable to reach an address in a DNS record.
package enum AddressWarning: Hashable, Sendable {
    /// The address has only local meaning, such as loopback or link-local.
    case local
    /// No present machine advertises a subnet that contains the address.
    case notOffered
}

extension Node {
    /// Returns why members may be unable to reach `address`, or `nil` if no problem is known.
    package func doubt(about address: IPAddress) -> AddressWarning? {
        if address.isLoopback || address.isLinkLocal || address.isUnspecified { return .local }
        let others = members.values.filter(\.isPresent).map(\.facts)
        let offered = settings.subnets + others.flatMap(\.offeredNetworks)
        // Pod CIDRs are reachable from the cluster's own machines.
        let pods = routes.pods.local.networks + others.flatMap { $0.podNetworks ?? [] }
        let isReached = (meshPrefixes + offered + pods).contains { $0.contains(address) }
        return isReached || !isPrivateAddress(address) ? nil : .notOffered
    }
}
