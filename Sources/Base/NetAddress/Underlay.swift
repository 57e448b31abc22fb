/// Converts between the addresses of a datagram on the wire and the path that the node knows.
///
/// A path has a ``SocketAddress/local`` end only where the routing table would select another. A
/// machine with one address therefore has none, and its paths follow every change of its routes.
package struct Underlay: Hashable, Sendable {
    /// Returns the source address of the route to a destination, or `nil` if there is no route.
    package typealias RouteLookup = (SocketAddress) -> IPAddress?

    /// The uplinks that have a default route, but not the preferred one.
    package var standbyUplinks: [LocalEnd]
    /// Set on a network without IPv4.
    package var nat64: NAT64Prefix?

    package init(standbyUplinks: [LocalEnd] = [], nat64: NAT64Prefix? = nil) {
        self.standbyUplinks = standbyUplinks
        self.nat64 = nat64
    }

    /// Returns where to send the datagrams of a path.
    package func destination(of path: SocketAddress, source: RouteLookup) -> SocketAddress {
        guard let translated = nat64?.embed(path.ip), needsNAT64(path, source) else { return path }
        var destination = path
        destination.ip = translated
        return destination
    }

    /// Returns the path on which a datagram arrived.
    ///
    /// - Parameter arrival: the address that it was sent to, and the interface that received it.
    package func path(from remote: SocketAddress, to arrival: LocalEnd?, source: RouteLookup)
        -> SocketAddress
    {
        var path = remote.routed
        if let host = nat64?.extract(remote.ip) {
            let original = SocketAddress(ip: host, port: remote.port)
            if needsNAT64(original, source) { path = original }
        }
        guard let arrival, arrival.ip != source(remote) else { return path }
        // The route would send the response through the preferred uplink, whose provider drops
        // packets from the addresses of others.
        let isStandby = standbyUplinks.contains {
            $0.interface == arrival.interface && $0.ip.isIPv4 == arrival.ip.isIPv4
        }
        return path.via(isStandby ? arrival : LocalEnd(ip: arrival.ip))
    }

    private func needsNAT64(_ address: SocketAddress, _ source: RouteLookup) -> Bool {
        let ip = address.ip
        return !ip.isInternal && !ip.isLoopback && !ip.isLinkLocal && !ip.isPlaceholder
            && source(address.routed) == nil
    }
}
