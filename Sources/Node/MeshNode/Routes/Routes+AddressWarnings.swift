import DNS
import NetAddress

/// The reason why members may be unable to reach an address in a DNS record.
package enum AddressWarning: Hashable, Sendable {
    /// The address has only local meaning, such as loopback or link-local.
    case local
    /// No present machine advertises a subnet that contains the address.
    case notOffered
}

extension Routes {
    /// Returns why members may be unable to reach `address`, or `nil` if no problem is known.
    func warning(about address: IPAddress, _ machines: MachineDirectory) -> AddressWarning? {
        if address.isLoopback || address.isLinkLocal || address.isUnspecified { return .local }
        let others = machines.members.values.filter(\.isPresent).map(\.facts)
        let offered = machines.settings.subnets + others.flatMap(\.offeredNetworks)
        // Pod CIDRs are reachable from the cluster's own machines.
        let podNetworks = pods.local.networks + others.flatMap { $0.podNetworks ?? [] }
        let isReached = (machines.meshPrefixes + offered + podNetworks).contains {
            $0.contains(address)
        }
        return isReached || !isPrivateAddress(address) ? nil : .notOffered
    }
}
