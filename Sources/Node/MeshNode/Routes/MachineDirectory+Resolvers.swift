import DNS
import MeshBase
import NetAddress

/// DNS servers on advertised subnets.
extension MachineDirectory {
    /// The maximum number of suffixes. Every query is compared with all of them.
    private static let suffixLimit = 256

    /// The DNS servers for the subnets that this machine reaches through members: for the suffixes
    /// that their routers advertise, and for each subnet's reverse zones. If two subnets have the
    /// same suffix, the first one wins. A suffix stays with its subnet while the routers are offline.
    func resolverRoutes(for subnets: [IPPrefix], outside names: NameTable) -> [ResolverRoute] {
        let routers = members.filter { $1.facts[.networkResolvers] != nil }
            .sorted { ($0.value.isPresent ? 0 : 1, $0.key) < ($1.value.isPresent ? 0 : 1, $1.key) }
            .map { node, member in SubnetResolvers(member.facts) { mayAdvertise($0, node) } }
        guard !routers.isEmpty else { return [] }
        var found: [DNSName: ResolverRoute] = [:]
        // A /25 has 128 reverse zones, so bound the number of candidates.
        for network in subnets where found.count < 16 * Self.suffixLimit {
            for route in SubnetResolvers.routes(for: network, routers: routers, reachable: subnets)
            where found[route.suffix] == nil {
                found[route.suffix] = route
            }
        }
        let foreign = found.values.filter { !names.owns($0.suffix) }
        return Array(foreign.sorted { $0.suffix < $1.suffix }.prefix(Self.suffixLimit))
    }

    /// Returns the advertised addresses of the DNS servers on any machine's subnet.
    func resolvers(of network: IPPrefix) -> [NetworkResolver] {
        var found: [NetworkResolver] = []
        for resolver in routers(of: network).flatMap({ SubnetResolvers($0).servers(on: network) })
        where !found.contains(resolver) {
            found.append(resolver)
        }
        return found
    }

    /// The real LAN of a subnet that is advertised under another prefix.
    func lan(of network: IPPrefix) -> IPPrefix? {
        routers(of: network).compactMap { $0.mappedNetworks[network] }.first
    }

    /// Returns the facts of a subnet's routers, including this machine even if it is detached.
    private func routers(of network: IPPrefix) -> [MachineFacts] {
        var own = MachineFacts()
        own.offeredNetworks = settings.subnets
        own.mappedNetworks = settings.mappedNetworks
        own.networkResolvers = settings.networkResolvers
        return ([own] + presentMembers.map(facts)).filter { $0.offeredNetworks.contains(network) }
    }
}

/// The DNS servers that one router advertises, as members reach them.
///
/// A router publishes the real address of each server. For a mapped subnet that address is outside
/// the advertised prefix, so releases that cannot translate the responses ignore the server.
package struct SubnetResolvers: Sendable {
    private let networks: [IPPrefix]
    private let mappings: [PrefixMapping]
    private let resolvers: [NetworkResolver]

    /// - Parameter isAllowed: whether the router may advertise a subnet.
    package init(_ facts: MachineFacts, isAllowed: (IPPrefix) -> Bool = { _ in true }) {
        let mappings = facts.prefixMappings
        self.mappings = mappings
        networks = (facts.offeredNetworks + facts.failingNetworks).filter(isAllowed)
        resolvers = facts.networkResolvers.map { resolver in
            guard let ip = mappings.compactMap({ $0.map(resolver.server.ip) }).first else {
                return resolver
            }
            var mapped = resolver
            mapped.server = SocketAddress(ip: ip, port: resolver.server.port)
            return mapped
        }
    }

    fileprivate func servers(on network: IPPrefix) -> [NetworkResolver] {
        networks.contains(network) ? resolvers.filter { network.contains($0.server.ip) } : []
    }

    /// The routes for a subnet's suffixes and reverse zones, in no particular order.
    ///
    /// - Parameter reachable: the subnets that this machine reaches.
    package static func routes(
        for network: IPPrefix, routers: [SubnetResolvers], reachable: [IPPrefix]
    ) -> [ResolverRoute] {
        let routers = routers.filter { $0.networks.contains(network) }
        var servers = NetworkResolver.bySuffix(
            routers.flatMap { $0.servers(on: network) }, on: network)
        if servers.isEmpty {
            // No other server knows a mapped prefix. Typically this is the IPv6 prefix of a site
            // whose DNS server is specified by its IPv4 address.
            let others = routers.filter { $0.mappings.contains { $0.advertised == network } }
                .flatMap { router in reachable.flatMap(router.servers(on:)) }
            servers = NetworkResolver.bySuffix(others, on: network)
            for other in others { servers[other.suffix] = nil }
        }
        let mappings = routers.first { !$0.mappings.isEmpty }?.mappings ?? []
        return servers.map {
            ResolverRoute(suffix: $0.key, upstreams: $0.value, mappings: mappings)
        }
    }
}

extension NetworkResolver {
    /// Groups the servers on `network` by domain, including the network's reverse zones.
    package static func bySuffix(
        _ resolvers: [NetworkResolver], on network: IPPrefix
    ) -> [DNSName: [SocketAddress]] {
        guard !resolvers.isEmpty else { return [:] }
        let reverse = reverseApexes(of: network)
        var servers: [DNSName: [SocketAddress]] = [:]
        for resolver in resolvers {
            for suffix in [resolver.suffix] + reverse
            where servers[suffix]?.contains(resolver.server) != true {
                servers[suffix, default: []].append(resolver.server)
            }
        }
        return servers
    }
}
