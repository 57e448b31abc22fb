import DNS
import NetAddress

extension [LocalZone] {
    /// Returns the routes to this machine's nodes in other meshes, which only local clients may use.
    ///
    /// - Parameters:
    ///   - own: this server's addresses.
    ///   - local: the machine's addresses. A killed node's address may now be another host's.
    package func routes(own: [IPAddress], local: Set<IPAddress>) -> [ResolverRoute] {
        func suffixes(_ zone: LocalZone) -> [DNSName] {
            ([zone.zone] + zone.domains).compactMap { DNSName($0) }
        }
        // Two nodes that both list a domain must not forward it to each other.
        let kept = filter { $0.servers.allSatisfy(own.contains) }.flatMap(suffixes)
        return flatMap { zone -> [ResolverRoute] in
            let servers = zone.servers.filter { local.contains($0) && !own.contains($0) }
            guard !servers.isEmpty else { return [] }
            return suffixes(zone).filter { name in !kept.contains { name.isWithin($0) } }.map {
                var route = ResolverRoute(
                    suffix: $0, upstreams: servers.map { SocketAddress(ip: $0, port: 53) })
                route.isPrivate = true
                return route
            }
        }
    }
}
