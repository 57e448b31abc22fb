import CNetlink
import Glibc
import NetAddress

extension Netlink {
    /// Removes the routes of the main table that lead into `networks` through a gateway on an
    /// interface, whichever program added them.
    package func removeGatewayRoutes(into networks: [IPPrefix], on index: UInt32)
        throws(NetlinkError)
    {
        var cache: OpaquePointer?
        let status = rtnl_route_alloc_cache(socket, AF_UNSPEC, 0, &cache)
        guard status == 0, let cache else { throw NetlinkError("list routes", status) }
        defer { nl_cache_free(cache) }
        var object = nl_cache_get_first(cache)
        while let current = object {
            object = nl_cache_get_next(current)
            guard let route = LocalRoute(nl: current), route.interface == index,
                let hop = rtnl_route_nexthop_n(current, 0), rtnl_route_nh_get_gateway(hop) != nil,
                networks.contains(where: {
                    $0.length <= route.destination.length && $0.contains(route.destination.address)
                })
            else { continue }
            let result = rtnl_route_delete(socket, current, 0)
            guard result >= 0 || result == -Int32(NLE_OBJ_NOTFOUND) else {
                throw NetlinkError("remove route \(route.destination)", result)
            }
        }
    }
}
