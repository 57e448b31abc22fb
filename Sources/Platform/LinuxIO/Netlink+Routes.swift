import CNetlink
import Glibc
import NetAddress

extension Netlink {
    /// Returns the routes of all tables except the local table.
    ///
    /// This bypasses libnl's cache, which keeps only one of several routes that differ only in
    /// their interface.
    ///
    /// - Parameter includingLocal: Whether to list the local routes of those tables too.
    package func routes(includingLocal: Bool = false) throws(NetlinkError) -> [KernelRoute] {
        var routes: [KernelRoute] = []
        let header = [UInt8](repeating: 0, count: MemoryLayout<rtmsg>.size)
        let code = NetlinkRequest(type: UInt16(RTM_GETROUTE), flags: NLM_F_DUMP, payload: header)
            .send(to: NETLINK_ROUTE) {
                if let route = KernelRoute(message: $0) { routes.append(route) }
            }
        guard code == 0 else { throw NetlinkError("list routes", nl_syserr2nlerr(code)) }
        return routes.filter { includingLocal || $0.kind != .local }
    }

    /// Adds a route. It fails rather than replace a route with the same destination and metric.
    package func add(_ route: KernelRoute) throws(NetlinkError) {
        let isDirect = route.kind == .unicast && route.hops.allSatisfy { $0.gateway == nil }
        // The kernel looks for the gateway of a new route among those with link scope. Our own tables
        // precede the main table, and would bind the host's routes to the tunnel.
        let isOnLink = isDirect && route.table == KernelRoute.mainTable
        let status = withObject(route, scope: isOnLink ? RT_SCOPE_LINK : RT_SCOPE_UNIVERSE) {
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
    /// Parses an `rtmsg` and its attributes (rtnetlink(7)).
    fileprivate init?(message: ArraySlice<UInt8>) {
        guard message.count >= MemoryLayout<rtmsg>.size else { return nil }
        let header = message.withUnsafeBytes { $0.loadUnaligned(as: rtmsg.self) }
        let attributes = Self.attributes(message.dropFirst(MemoryLayout<rtmsg>.size))
        let family = Int32(header.rtm_family)
        let table = attributes[RTA_TABLE.rawValue]?.hostOrderInteger(at: 0, UInt32.self)
        let address = attributes[RTA_DST.rawValue].flatMap { IPAddress(bytes: $0) }
        // A cloned route is an entry of the kernel's cache, for example for a path MTU.
        guard family == AF_INET || family == AF_INET6, header.rtm_flags & UInt32(RTM_F_CLONED) == 0,
            let kind = Kind(rawValue: header.rtm_type), let table, table != RT_TABLE_LOCAL.rawValue,
            let prefix = IPPrefix(
                address ?? (family == AF_INET ? .v4(0) : .v6(0, 0)), length: Int(header.rtm_dst_len)
            )
        else { return nil }
        // IPv6 reports the loopback interface as the next hop of non-unicast routes.
        self.init(
            prefix, hops: kind == .unicast ? Self.hops(attributes) : [], kind: kind, table: table,
            metric: attributes[RTA_PRIORITY.rawValue]?.hostOrderInteger(at: 0, UInt32.self) ?? 0,
            origin: Origin(number: header.rtm_protocol))
    }

    private static func attributes(_ bytes: ArraySlice<UInt8>) -> [UInt32: ArraySlice<UInt8>] {
        Dictionary(NetlinkAttributes(bytes).map { (UInt32($0.type), $0.value) }) { $1 }
    }

    private static func hops(_ route: [UInt32: ArraySlice<UInt8>]) -> [Hop] {
        func hop(_ interface: ArraySlice<UInt8>?, _ attributes: [UInt32: ArraySlice<UInt8>]) -> Hop?
        {
            interface?.hostOrderInteger(at: 0, UInt32.self).map {
                Hop(
                    interface: $0,
                    gateway: attributes[RTA_GATEWAY.rawValue].flatMap { IPAddress(bytes: $0) })
            }
        }
        guard let paths = route[RTA_MULTIPATH.rawValue] else {
            return [hop(route[RTA_OIF.rawValue], route)].compactMap { $0 }
        }
        // An `rtnexthop` is framed like an attribute. Its interface comes first, then its attributes.
        return NetlinkAttributes(paths).compactMap {
            hop($0.value, attributes($0.value.dropFirst(4)))
        }
    }
}
