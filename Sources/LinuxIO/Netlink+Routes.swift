import CNetlink
import Glibc
import NetAddress

extension Netlink {
    /// The routes of all tables, except the table of this machine's own addresses.
    package func routes() throws(NetlinkError) -> [KernelRoute] {
        var cache: OpaquePointer?
        let status = rtnl_route_alloc_cache(socket, AF_UNSPEC, 0, &cache)
        guard status == 0, let cache else { throw NetlinkError("list routes", status) }
        defer { nl_cache_free(cache) }
        var found: [KernelRoute] = []
        var object = nl_cache_get_first(cache)
        while let current = object {
            if let route = KernelRoute(nl: current) { found.append(route) }
            object = nl_cache_get_next(current)
        }
        return found
    }

    /// Adds a route. It fails rather than replace a route with the same destination and metric.
    package func add(_ route: KernelRoute) throws(NetlinkError) {
        let isDirect = route.kind == .unicast && route.hops.allSatisfy { $0.gateway == nil }
        let status = withObject(route, scope: isDirect ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE) {
            rtnl_route_add(socket, $0, NLM_F_CREATE | NLM_F_EXCL)
        }
        guard status >= 0 else { throw NetlinkError("add route \(route.destination)", status) }
    }

    /// Removes a route. A route that is already gone is not an error.
    package func remove(_ route: KernelRoute) throws(NetlinkError) {
        // In a deletion, this scope matches every scope.
        let status = withObject(route, scope: RT_SCOPE_NOWHERE) { rtnl_route_delete(socket, $0, 0) }
        guard status >= 0 || status == -Int32(NLE_OBJ_NOTFOUND) else {
            throw NetlinkError("remove route \(route.destination)", status)
        }
    }

    /// The interface through which the kernel would send to an address now, policy rules included;
    /// `nil` if there is no route. Nothing is sent.
    package func interface(towards address: IPAddress) -> UInt32? {
        guard let target = address.makeNetlinkAddress() else { return nil }
        defer { nl_addr_put(target) }
        var found: OpaquePointer?
        guard rtnl_route_lookup(socket, target, &found) == 0, let found else { return nil }
        defer { rtnl_route_put(found) }
        guard let hop = rtnl_route_nexthop_n(found, 0) else { return nil }
        return UInt32(bitPattern: rtnl_route_nh_get_ifindex(hop))
    }

    /// Calls `body` with libnl's form of the route, and returns a libnl status.
    private func withObject(
        _ route: KernelRoute, scope: rt_scope_t, _ body: (OpaquePointer) -> Int32
    ) -> Int32 {
        guard let object = rtnl_route_alloc() else { return -Int32(NLE_NOMEM) }
        defer { rtnl_route_put(object) }
        guard let destination = route.destination.address.makeNetlinkAddress() else {
            return -Int32(NLE_NOMEM)
        }
        defer { nl_addr_put(destination) }
        nl_addr_set_prefixlen(destination, Int32(route.destination.length))
        for hop in route.hops {
            guard let next = rtnl_route_nh_alloc() else { return -Int32(NLE_NOMEM) }
            rtnl_route_nh_set_ifindex(next, Int32(bitPattern: hop.interface))
            if let gateway = hop.gateway?.makeNetlinkAddress() {
                rtnl_route_nh_set_gateway(next, gateway)
                nl_addr_put(gateway)
            }
            // The route owns the hop from here on.
            rtnl_route_add_nexthop(object, next)
        }
        rtnl_route_set_type(object, route.kind.rawValue)
        rtnl_route_set_scope(object, UInt8(scope.rawValue))
        rtnl_route_set_table(object, route.table)
        rtnl_route_set_protocol(object, route.origin.number)
        if route.metric > 0 { rtnl_route_set_priority(object, route.metric) }
        let status = rtnl_route_set_dst(object, destination)
        return status == 0 ? body(object) : status
    }
}

extension KernelRoute {
    fileprivate init?(nl route: OpaquePointer) {
        let family = Int32(rtnl_route_get_family(route))
        guard family == AF_INET || family == AF_INET6,
            let kind = Kind(rawValue: rtnl_route_get_type(route)),
            rtnl_route_get_table(route) != UInt32(RT_TABLE_LOCAL.rawValue),
            let target = rtnl_route_get_dst(route),
            let prefix = IPPrefix(
                IPAddress(nl: target) ?? (family == AF_INET ? .v4(0) : .v6(0, 0)),
                length: Int(nl_addr_get_prefixlen(target)))
        else { return nil }
        // IPv6 reports the loopback as the hop of routes that lead nowhere.
        let count = kind == .unicast ? rtnl_route_get_nnexthops(route) : 0
        let hops = (0..<count).compactMap { rtnl_route_nexthop_n(route, $0) }.map { hop in
            Hop(
                interface: UInt32(bitPattern: rtnl_route_nh_get_ifindex(hop)),
                gateway: rtnl_route_nh_get_gateway(hop).flatMap { IPAddress(nl: $0) })
        }
        self.init(
            prefix, hops: hops, kind: kind, table: rtnl_route_get_table(route),
            metric: rtnl_route_get_priority(route),
            origin: Origin(number: rtnl_route_get_protocol(route)))
    }
}
