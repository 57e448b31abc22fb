import DNS
import NetAddress
import Testing

@Suite("Special-use names")
struct SpecialNameTests {
    @Test(
        "localhost and its subdomains resolve to loopback",
        arguments: ["localhost", "LocalHost", "app.localhost"])
    func localhostResolvesToLoopback(_ name: String) throws {
        var bench = try ResolverHarness()
        try bench.query(name, .a)
        let four = try bench.takeReply()
        #expect(four.answers.map(\.data) == [.address(.v4(0x7F00_0001))])
        #expect(four.answers.first?.name == DNSName(name))
        try bench.query(name, .aaaa)
        #expect(try bench.takeReply().answers.map(\.data) == [.address(.v6(0, 1))])
        try bench.query(name, .mx)
        let noData = try bench.takeReply()
        #expect(noData.code == .noError && noData.answers.isEmpty && noData.authorities.count == 1)
        #expect(bench.upstreamQueryCount == 0)
    }

    @Test(
        "Names under .onion and .invalid get NXDOMAIN without being forwarded",
        arguments: [
            "onion", "duckduckgogg42xjoc72x3sjasowoarfbgcmvfimaftt6twagswzczad.ONION", "a.invalid",
        ])
    func onionAndInvalidGetNXDOMAIN(_ name: String) throws {
        var bench = try ResolverHarness()
        for type in [RecordType.a, .aaaa, .txt, .any] {
            try bench.query(name, type)
            let reply = try bench.takeReply()
            // Clients need the SOA record to cache the negative answer.
            #expect(reply.code == .nameError && reply.authorities.map(\.type) == [.soa])
        }
        #expect(bench.upstreamQueryCount == 0)
    }

    @Test("Names that only resemble special-use names are forwarded")
    func namesThatOnlyLookSpecialAreForwarded() throws {
        var bench = try ResolverHarness()
        for name in ["onion.example", "localhost.example", "notlocalhost", "xonion"] {
            try bench.query(name)
        }
        #expect(bench.upstreamQueryCount == 4)
        #expect(try bench.takeReplies().isEmpty)
    }

    @Test("A zone transfer of a special-use name is refused")
    func zonesOfSpecialNamesAreNotTransferred() throws {
        var bench = try ResolverHarness()
        try bench.query("localhost", .axfr)
        #expect(try bench.takeReply().code == .refused)
        #expect(bench.upstreamQueryCount == 0)
    }

    /// Tor's DNS server resolves these names, so an explicit route takes precedence.
    @Test("A configured route for .onion is used")
    func routeForOnionIsFollowed() throws {
        var bench = try ResolverHarness()
        let tor = SocketAddress(ip: .v4(0x7F00_0001), port: 9053)
        let onion = try #require(DNSName("onion"))
        bench.resolver.setRoutes([ResolverRoute(suffix: onion, upstreams: [tor])])
        try bench.query("example.onion")
        #expect(try bench.takeUpstreamQuery().upstream == tor)
    }

    /// A member that advertises a subnet can advertise its DNS servers, but cannot take over other
    /// names.
    @Test("Advertised routes cannot override local routes, special-use names or the root")
    func advertisedRoutesCannotOverrideReservedNames() throws {
        let route = { (name: String) in
            ResolverRoute(suffix: try #require(DNSName(name)), upstreams: [ResolverHarness.first])
        }
        let own = [try route("home.lan"), try route("example")]
        let offered = try [
            "home.lan", "a.home.lan", "lan", "corp.example", "corp.test", ".", "localhost",
            "x.onion",
        ].map(route)
        #expect(
            own.adding(offered).dropFirst(2).map(\.suffix.description) == ["lan", "corp.test"])
    }
}
