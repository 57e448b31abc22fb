import Configuration
import NetAddress
import Testing

@Suite("Routes that are advertised under another prefix") struct MappedRouteTests {
    private static let route = "192.168.1.0/24=10.201.1.0/24"

    @Test("A flag, a variable and a file give the same mapping")
    func sources() throws {
        let routes = [Self.route, "fd01::/64=fd99:1::/64", "172.20.0.0/16"]
        let configs = [
            try resolve(flags: [.route: routes]),
            try resolve(environment: ["EDGEVPN_ROUTE": routes.joined(separator: ",")]),
            try resolve(file: "route:\n" + routes.map { "  - \($0)\n" }.joined()),
        ]
        for config in configs {
            #expect(
                config.offeredNetworks.map(\.description) == [
                    "10.201.1.0/24", "fd99:1::/64", "172.20.0.0/16",
                ])
            #expect(
                config.mappedNetworks.map { "\($0.value)=\($0.key)" }.sorted()
                    == Array(routes.prefix(2)))
        }
    }

    @Test("A LAN that is mapped to itself is a plain route, and plain routes may overlap")
    func identityMappingIsPlainRoute() throws {
        let config = try resolve(flags: [.route: ["10.1.0.0/24=10.1.0.0/24", "10.1.0.0/16"]])
        #expect(config.offeredNetworks.count == 2 && config.mappedNetworks.isEmpty)
    }

    @Test(
        "An invalid or ambiguous mapping is rejected",
        arguments: [
            (["192.168.1.0/24="], "LAN=ADVERTISED"),
            (["=10.201.1.0/24"], "LAN=ADVERTISED"),
            (["\(route)=10.201.2.0/24"], "LAN=ADVERTISED"),
            (["192.168.1.0/24=127.0.0.0/24"], "a routable subnet"),
            (["192.168.1.0/24=10.201.0.0/16"], "differ in length"),
            (["192.168.1.0/24=fd99::/24"], "between IPv4 and IPv6"),
            ([route, "192.168.2.0/24=10.201.1.0/24"], "advertised prefixes"),
            (["10.201.0.0/16", route], "advertised prefixes"),
            ([route, "192.168.1.0/24=10.201.2.0/24"], "the LANs"),
            ([route, "192.168.0.0/16"], "the LANs"),
            ([route, "10.201.1.0/24=10.202.1.0/24"], "the other route's LAN"),
            ((1...9).map { "fd01:\($0)::/64=fd99:\($0)::/64" }, "counts as two"),
        ] as [([String], String)])
    func rejectsInvalidMapping(routes: [String], problem: String) {
        let found = problems(flags: [.route: routes])
        #expect(found.count == 1 && found[0].contains(problem), "\(found)")
    }

    @Test("--route-dns requires the server's real address")
    func dnsServer() {
        #expect(problems(flags: [.route: [Self.route], .routeDNS: ["cell.lan=192.168.1.1"]]) == [])
        let found = problems(flags: [.route: [Self.route], .routeDNS: ["cell.lan=10.201.1.1"]])
        #expect(found.count == 1 && found[0].contains("is a mapped address"), "\(found)")
    }
}
