import DNS
import NetAddress
import Testing

@Suite("DNS for a LAN that is advertised under another prefix") struct PrefixMappingTests {
    private func bench() throws -> ResolverHarness {
        let mappings = try [("192.168.1.0/25", "10.201.7.128/25"), ("fd01::/64", "fd99::/64")].map {
            PrefixMapping(
                lan: try #require(IPPrefix($0.0)), advertised: try #require(IPPrefix($0.1)))
        }
        var bench = try ResolverHarness()
        bench.resolver.setRoutes(
            try ["cell.lan", "7.201.10.in-addr.arpa"].map {
                ResolverRoute(
                    suffix: try #require(DNSName($0)), upstreams: [ResolverHarness.second],
                    mappings: mappings)
            })
        return bench
    }

    @Test(
        "Addresses in the LAN are translated, in the response and in the cache",
        arguments: [
            ("192.168.1.9", "10.201.7.137"), ("fd01::9", "fd99::9"),
            ("192.168.1.200", "192.168.1.200"), ("203.0.113.9", "203.0.113.9"),
        ])
    func addresses(real: String, expected: String) throws {
        let (address, mapped) = (try #require(IPAddress(real)), try #require(IPAddress(expected)))
        let type: RecordType = address.isIPv4 ? .a : .aaaa
        var bench = try bench()
        try bench.query("plc.cell.lan", type, flags: [.recursionDesired, .authenticData])
        let query = try bench.takeUpstreamQuery()
        var reply = try query.positive()
        reply.flags.insert(.authenticData)
        reply.answers[0].data = .address(address)
        bench.answer(query, reply)
        let response = try bench.takeReply()
        #expect(response.answers.map(\.data) == [.address(mapped)])
        #expect(response.flags.contains(.authenticData) == (real == expected))
        try bench.query("plc.cell.lan", type)
        #expect(try bench.takeReply().answers.map(\.data) == [.address(mapped)])
    }

    @Test("Address hints of HTTPS records are translated")
    func hints() throws {
        var bench = try bench()
        try bench.query("plc.cell.lan", .https)
        let query = try bench.takeUpstreamQuery()
        let start: [UInt8] = [0, 1, 0, 0, 4, 0, 4]
        var reply = try query.positive()
        reply.answers[0].data = .opaque(.https, start + [192, 168, 1, 9])
        bench.answer(query, reply)
        #expect(
            try bench.takeReply().answers.map(\.data) == [
                .opaque(.https, start + [10, 201, 7, 137])
            ])
    }

    @Test("A PTR query is sent for the real address and answered for the mapped one")
    func reverse() throws {
        let asked = try #require(DNSName("137.7.201.10.in-addr.arpa"))
        let host = try #require(DNSName("plc.cell.lan"))
        var bench = try bench()
        try bench.query(asked.description, .ptr)
        let query = try bench.takeUpstreamQuery()
        #expect(query.message.questions.map(\.name) == [DNSName("9.1.168.192.in-addr.arpa")])
        var reply = try query.positive()
        reply.answers[0].data = .ptr(host)
        bench.answer(query, reply)
        let response = try bench.takeReply()
        #expect(response.questions.map(\.name) == [asked])
        #expect(response.answers == [ResourceRecord(asked, .ptr(host), ttl: 300)])
    }
}
