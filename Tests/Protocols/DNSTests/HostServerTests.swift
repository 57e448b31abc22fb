import DNS
import MeshBase
import NetAddress
import Testing

@Suite("The host's own DNS server")
struct HostServerTests {
    private static let hostServer = SocketAddress(ip: .v4(0x7F00_0001), port: 53)
    private static let local = DNSClient(
        address: SocketAddress(ip: .v4(0x0A01_0002), port: 1_000), transport: .udp, channel: 0)

    private func harness() throws -> ResolverHarness {
        var bench = try ResolverHarness()
        bench.resolver.setHostServer(Self.hostServer)
        bench.resolver.setLocalClients(LocalClients(addresses: [Self.local.address.ip]))
        return bench
    }

    @Test("A member gets the host server's response, also if an upstream's is cached")
    func memberReachesHostServer() throws {
        var bench = try harness()
        for (client, server, address) in [
            (Self.local, ResolverHarness.first, 0x0808_0808 as UInt32),
            (ResolverHarness.client(1_000), Self.hostServer, 0),
        ] {
            try bench.query("ads.example.com", from: client)
            let query = try bench.takeUpstreamQuery()
            #expect(query.upstream == server)
            bench.answer(query, try query.positive(address: address))
            #expect(try bench.takeReply().answers.map(\.data) == [.address(.v4(address))])
        }
    }

    @Test("Only a host server without recursion is bypassed", arguments: [false, true])
    func refusal(offersRecursion: Bool) throws {
        var bench = try harness()
        try bench.query("ads.example.com")
        let query = try bench.takeUpstreamQuery()
        var refusal = try query.negative(.refused, soa: nil)
        if offersRecursion { refusal.flags.insert(.recursionAvailable) }
        bench.answer(query, refusal)
        if offersRecursion {
            #expect(try bench.takeReply().code == .refused)
        } else {
            #expect(try bench.takeUpstreamQuery().upstream == ResolverHarness.first)
        }
    }
}
