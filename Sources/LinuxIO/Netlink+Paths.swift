import CNetlink
import Glibc
import NetAddress

/// A unicast route of any table, with every hop that it may take.
package struct RouteHops: Hashable, Sendable {
    package struct Hop: Hashable, Sendable {
        package var interface: UInt32
        /// `nil` for what is on the link itself.
        package var gateway: IPAddress?
    }

    package var destination: IPPrefix
    package var hops: [Hop]
    /// The kernel made it with an address, or a router announced it.
    package var isAutomatic: Bool
    /// A node made it and takes it away again.
    package var isMarked: Bool
    /// A node added it for another machine's pods.
    var isPodRoute: Bool
}

extension Netlink {
    /// The unicast routes of all tables but the one of this machine's own addresses.
    package func routesOfAllTables() throws(NetlinkError) -> [RouteHops] {
        var cache: OpaquePointer?
        let status = rtnl_route_alloc_cache(socket, AF_UNSPEC, 0, &cache)
        guard status == 0, let cache else { throw NetlinkError("list routes", status) }
        defer { nl_cache_free(cache) }
        var found: [RouteHops] = []
        var object = nl_cache_get_first(cache)
        while let current = object {
            if let route = RouteHops(nl: current) { found.append(route) }
            object = nl_cache_get_next(current)
        }
        return found
    }

    /// The interface by which the kernel would send to an address now, policy rules included; `nil`
    /// where nothing leads there. Nothing is sent.
    package func interface(towards address: IPAddress) -> UInt32? {
        guard let target = address.makeNetlinkAddress() else { return nil }
        defer { nl_addr_put(target) }
        var found: OpaquePointer?
        guard rtnl_route_lookup(socket, target, &found) == 0, let found else { return nil }
        defer { rtnl_route_put(found) }
        guard let hop = rtnl_route_nexthop_n(found, 0) else { return nil }
        return UInt32(bitPattern: rtnl_route_nh_get_ifindex(hop))
    }
}

extension RouteHops {
    fileprivate init?(nl route: OpaquePointer) {
        guard rtnl_route_get_type(route) == UInt8(RTN_UNICAST),
            rtnl_route_get_table(route) != UInt32(RT_TABLE_LOCAL.rawValue),
            let target = rtnl_route_get_dst(route)
        else { return nil }
        let isIPv4 = Int32(rtnl_route_get_family(route)) == AF_INET
        let address = IPAddress(nl: target) ?? (isIPv4 ? .v4(0) : .v6(0, 0))
        guard let prefix = IPPrefix(address, length: Int(nl_addr_get_prefixlen(target))) else {
            return nil
        }
        destination = prefix
        hops = (0..<rtnl_route_get_nnexthops(route)).compactMap { position in
            rtnl_route_nexthop_n(route, position).map { hop in
                Hop(
                    interface: UInt32(bitPattern: rtnl_route_nh_get_ifindex(hop)),
                    gateway: rtnl_route_nh_get_gateway(hop).flatMap { IPAddress(nl: $0) })
            }
        }
        isMarked = rtnl_route_get_protocol(route) == Netlink.routeMark
        isPodRoute = rtnl_route_get_protocol(route) == Netlink.podRouteMark
        isAutomatic = [RTPROT_KERNEL, RTPROT_RA].contains(Int32(rtnl_route_get_protocol(route)))
    }
}
