import DNS
import NetAddress
import Testing

@Suite("Routes to another mesh's node")
struct PrivateRouteTests {
    @Test("A member cannot resolve the other mesh's names, neither from the cache nor by a CNAME")
    func onlyLocalClients() throws {
        var harness = try ResolverHarness()
        var route = ResolverRoute(
            suffix: try #require(DNSName("south.internal")), upstreams: [ResolverHarness.second])
        route.isPrivate = true
        harness.resolver.setRoutes([route])
        harness.resolver.setLocalClients(LocalClients(addresses: [.v4(0x0A01_0001)]))
        let alias = ResourceRecord(
            try #require(DNSName("spy.mesh.internal")),
            .cname(try #require(DNSName("till.south.internal"))), ttl: 20)
        harness.resolver.table = NameTable(
            zone: try #require(DNSName("mesh.internal")), nameServer: "node-1", serial: 7,
            prefixes: [try #require(IPPrefix("10.1.0.0/16"))], hosts: [], records: [alias])

        try harness.query("till.south.internal")
        let forwarded = try harness.takeUpstreamQuery()
        #expect(forwarded.upstream == ResolverHarness.second)
        harness.answer(forwarded, try forwarded.positive(address: 0x0A02_0002))
        #expect(try harness.takeReply().answers.count == 1)

        let member = DNSClient(
            address: SocketAddress(ip: .v4(0x0A01_0002), port: 1000), transport: .udp, channel: 0)
        try harness.query("till.south.internal", from: member)
        #expect(try harness.takeReply().answers.isEmpty)
        try harness.query("spy.mesh.internal", from: member)
        #expect(try harness.takeReply().answers.map(\.data) == [alias.data])
        #expect(harness.upstreamQueryCount == 0)
    }
}
