import CNetlink
import Glibc
import NetAddress

extension Netlink {
    /// The protocol number of routes to other machines' pods. Unlike routes with ``routeMark``, they
    /// stay while the node restarts.
    static let podRouteMark: UInt8 = 118

    /// Makes the pod routes on an interface equal to `wanted`, which maps each network to its
    /// gateway. Routes that other programs added are never replaced.
    ///
    /// - Throws: the first error, after trying every route.
    package func setPodRoutes(_ wanted: [IPPrefix: IPAddress], on index: UInt32)
        throws(NetlinkError)
    {
        var missing = wanted
        for route in try routesOfAllTables() {
            guard let hop = route.hops.first, hop.interface == index, let gateway = hop.gateway
            else { continue }
            if wanted[route.destination] == gateway {
                missing[route.destination] = nil
            } else if route.isPodRoute {
                try changePodRoute(route.destination, via: gateway, index, verb: "remove") {
                    rtnl_route_delete(socket, $0, 0)
                }
            }
        }
        var firstError: NetlinkError?
        for (network, gateway) in missing {
            do throws(NetlinkError) {
                try changePodRoute(network, via: gateway, index, verb: "add") {
                    rtnl_route_add(socket, $0, NLM_F_CREATE | NLM_F_EXCL)
                }
            } catch {
                firstError = firstError ?? error
            }
        }
        if let firstError { throw firstError }
    }

    private func changePodRoute(
        _ network: IPPrefix, via gateway: IPAddress, _ index: UInt32, verb: String,
        _ change: (OpaquePointer) -> Int32
    ) throws(NetlinkError) {
        let operation = "\(verb) route \(network) via \(gateway)"
        try withRoute(network, index, operation) { route throws(NetlinkError) in
            guard let address = gateway.makeNetlinkAddress() else {
                throw NetlinkError(operation, -Int32(NLE_NOMEM))
            }
            defer { nl_addr_put(address) }
            rtnl_route_nh_set_gateway(rtnl_route_nexthop_n(route, 0), address)
            rtnl_route_set_scope(route, UInt8(RT_SCOPE_UNIVERSE.rawValue))
            rtnl_route_set_protocol(route, Self.podRouteMark)
            let status = change(route)
            guard status >= 0 else { throw NetlinkError(operation, status) }
        }
    }
}
