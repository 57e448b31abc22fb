import DNS
import MeshBase
import NetAddress

/// Names on networks behind machines.
extension Node {
    /// Suffixes that members name at most; each query compares its name with all.
    private static let suffixLimit = 256

    /// Who resolves names on the networks that this machine reaches through members: below the suffixes
    /// that the machines there name, and the reverse names of each network. Of two networks with one
    /// suffix the first has it.
    var offeredResolvers: [ResolverRoute] {
        let speakers = members.keys.sorted().compactMap { members[$0] }
            .filter { $0.isPresent && $0.facts[.networkResolvers] != nil }
        guard !speakers.isEmpty else { return [] }
        var servers: [DNSName: [SocketAddress]] = [:]
        // A /25 has 128 reverse zones; only so many are made to choose from.
        for network in carriedNetworks where servers.count < 16 * Self.suffixLimit {
            let known = NetworkResolver.bySuffix(
                resolvers(of: network, among: speakers), on: network)
            servers.merge(known) { first, _ in first }
        }
        return servers.filter { !names.owns($0.key) }.sorted { $0.key < $1.key }
            .prefix(Self.suffixLimit).map { ResolverRoute(suffix: $0.key, upstreams: $0.value) }
    }

    /// The name servers on a network, as machines that offer it say.
    private func resolvers(of network: IPPrefix, among machines: [Member]) -> [NetworkResolver] {
        machines.filter { $0.facts.offeredNetworks.contains(network) }
            .flatMap(\.facts.networkResolvers).filter { network.contains($0.server.ip) }
    }

    /// Those of a network behind any machine, this one included.
    func resolvers(of network: IPPrefix) -> [NetworkResolver] {
        let own = routes.offered.contains(network) ? configuration.networkResolvers : []
        let present = members.keys.sorted().compactMap { members[$0] }.filter(\.isPresent)
        var found: [NetworkResolver] = []
        for resolver in own.filter({ network.contains($0.server.ip) })
            + resolvers(of: network, among: present) where !found.contains(resolver)
        {
            found.append(resolver)
        }
        return found
    }
}

extension NetworkResolver {
    /// The servers on `network` by the names that they know, its reverse names included.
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
