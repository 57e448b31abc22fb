import DNS
import MeshNode
import NetAddress
import Testing

@Suite("Subnets that are advertised under another prefix") struct MappedSubnetTests {
    private func prefix(_ text: String) throws -> IPPrefix { try #require(IPPrefix(text)) }

    private func router() throws -> MachineFacts {
        var facts = MachineFacts()
        facts.offeredNetworks = try ["10.201.1.0/24", "172.20.0.0/24", "fd99::/16"].map(prefix)
        facts.mappedNetworks = [
            try prefix("10.201.1.0/24"): try prefix("192.168.1.0/24"),
            try prefix("fd99::/16"): try prefix("fd01::/16"),
        ]
        let server = try #require(SocketAddress("192.168.1.1:53"))
        facts.networkResolvers = [try #require(NetworkResolver(suffix: "cell.lan", server: server))]
        return MachineFacts(decoding: facts.encoded)
    }

    @Test("Earlier releases see the advertised prefixes with no DNS server inside them")
    func encoding() throws {
        let facts = try router()
        #expect(
            facts.offeredNetworks.map(\.description) == [
                "10.201.1.0/24", "172.20.0.0/24", "fd99::/16",
            ])
        #expect(
            facts.mappedNetworks.values.sorted().map(\.description) == [
                "192.168.1.0/24", "fd01::/16",
            ])
        #expect(facts.networkResolvers.map(\.server.description) == ["192.168.1.1:53"])
    }

    @Test("Eight mapped IPv6 routes need no more space than 16 plain ones")
    func size() {
        let networks = (1...16).compactMap { IPPrefix("fd07:\($0)::/64") }
        var (plain, mapped) = (MachineFacts(), MachineFacts())
        plain.offeredNetworks = networks
        mapped.offeredNetworks = Array(networks.prefix(8))
        mapped.mappedNetworks = Dictionary(uniqueKeysWithValues: zip(networks, networks.suffix(8)))
        #expect(mapped.mappedNetworks.count == 8 && mapped.encoded.count <= plain.encoded.count)
    }

    @Test(
        "A site's DNS server is queried at its mapped address for all mapped prefixes",
        arguments: [
            ("10.201.1.0/24", ["1.201.10.in-addr.arpa", "cell.lan"]),
            ("fd99::/16", ["9.9.d.f.ip6.arpa"]), ("172.20.0.0/24", []),
        ] as [(String, [String])])
    func routes(network: String, suffixes: [String]) throws {
        let facts = try router()
        let routes = SubnetResolvers.routes(
            for: try prefix(network), routers: [SubnetResolvers(facts)],
            reachable: facts.offeredNetworks)
        #expect(routes.map(\.suffix.description).sorted() == suffixes)
        for route in routes {
            #expect(
                route.upstreams.map(\.description) == ["10.201.1.1:53"] && route.mappings.count == 2
            )
        }
    }
}
