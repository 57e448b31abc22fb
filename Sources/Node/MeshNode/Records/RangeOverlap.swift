import AccessPolicy
import NetAddress
import PathDiscovery

/// How a machine shares the mesh's IPv4 range with subnets that it is attached to.
///
/// The machine needs its gateway and its DNS server, so the subnets stay reachable. The addresses
/// that the mesh uses still belong to the tunnel. The IPv6 prefix is random, so no LAN needs it.
package struct RangeOverlap: Codable, Hashable, Sendable {
    package var subnets: [IPPrefix]
    /// The addresses of machines, guests and Services within ``subnets`` or a trusted network, sorted.
    package var addressesInUse: [IPAddress]

    package init(subnets: [IPPrefix] = [], addressesInUse: [IPAddress] = []) {
        (self.subnets, self.addressesInUse) = (subnets, addressesInUse)
    }
}

extension Node {
    /// - Parameter trusted: the operator's networks, which stay with the LAN in the same way.
    package func rangeOverlap(trusted: [IPPrefix]) -> RangeOverlap {
        let subnets = reachability.interfaces.flatMap { zip($0.addresses, $0.prefixes) }
            .filter { ipv4Range.contains($0.0) }.map { ipv4Range.covers($1) ? $1 : ipv4Range }
            .compacted
        let shared = subnets + trusted.filter(ipv4Range.covers)
        guard ipv4 != nil, !shared.isEmpty else { return RangeOverlap() }
        return RangeOverlap(
            subnets: subnets,
            addressesInUse: addressesInUse.filter { shared.cover(IPPrefix(host: $0)) }.sorted())
    }

    /// Returns those of `addresses` that lie in the mesh's ranges, but belong to no known machine,
    /// guest or Service. A machine that is offline keeps its addresses.
    package func unusedMeshAddresses(among addresses: Set<IPAddress>) -> Set<IPAddress> {
        let ranges = machines.meshPrefixes
        // Most resolvers list this machine, which must not cost a walk through all members.
        let inside = addresses.filter {
            $0 != ipv4 && $0 != ipv6 && ranges.cover(IPPrefix(host: $0))
        }
        return inside.isEmpty ? [] : inside.subtracting(addressesInUse)
    }

    private var addressesInUse: Set<IPAddress> {
        let directory = AccessDirectory(machines, routes, services, guests, cluster)
        var used = machines.reservedIPv4s.union(directory.guests.flatMap(\.addresses))
        used.formUnion(directory.local.addresses + directory.peers.flatMap(\.addresses))
        used.formUnion(directory.services.map(\.prefix.address))
        // The last address of a subnet is a common choice for its gateway.
        if cluster.serviceAddress(in: ipv4Range) == nil {
            used = used.filter { $0 != Cluster.serviceAddress(in: ipv4Range) }
        }
        return used
    }
}
