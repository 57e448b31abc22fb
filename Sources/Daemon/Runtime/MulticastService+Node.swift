import DNS
import DNSService
import MeshNode

extension MulticastService {
    /// Joins the group on each interface that supports multicast.
    package func join(_ interfaces: [LocalInterface]) {
        join(
            interfaces.filter(\.isMulticast).map {
                DiscoveryInterface(
                    index: $0.index, addresses: $0.addresses, prefixes: $0.prefixes)
            })
    }
}
