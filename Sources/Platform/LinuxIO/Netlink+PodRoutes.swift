import NetAddress

extension Netlink {
    /// Makes the pod routes on an interface equal to `wanted`, which maps each network to its
    /// gateway. Routes that other programs added are never replaced.
    ///
    /// - Throws: the first error, after trying every route.
    package func setPodRoutes(_ wanted: [IPPrefix: IPAddress], on index: UInt32)
        throws(NetlinkError)
    {
        var missing = wanted
        for route in try routes() where route.uses(index) {
            guard let gateway = route.hops.first?.gateway else { continue }
            if wanted[route.destination] == gateway {
                missing[route.destination] = nil
            } else if route.origin == .pods {
                try remove(route)
            }
        }
        var firstError: NetlinkError?
        for (network, gateway) in missing {
            let hop = KernelRoute.Hop(interface: index, gateway: gateway)
            do throws(NetlinkError) {
                try add(KernelRoute(network, hops: [hop], origin: .pods))
            } catch {
                firstError = firstError ?? error
            }
        }
        if let firstError { throw firstError }
    }

    /// Removes the main table's routes to `networks` via a gateway on the interface, whichever
    /// process added them.
    package func removeGatewayRoutes(into networks: [IPPrefix], on index: UInt32)
        throws(NetlinkError)
    {
        for route in try routes()
        where route.table == KernelRoute.mainTable && route.hops.count == 1 && route.uses(index)
            && route.hops.first?.gateway != nil
            && networks.contains(where: { $0.covers(route.destination) })
        {
            try remove(route)
        }
    }
}
