import AccessFixtures
import AccessPolicy
import MeshBase
import NetAddress
import Testing

/// The Services a (tcp/53, tcp/54) and b (udp/53, tcp/55) share an address, and c has its own.
@Suite("Services that share an address")
struct SharedAddressTests {
    private let client = IPAddress.v4(0x0A01_0002)
    private let shared = IPAddress.v4(0x0A01_0050)
    private let single = IPAddress.v4(0x0A01_0051)

    /// The filter of a cluster machine, under a policy that allows everything to `target`.
    private func filter(allowing target: String) -> PacketFilter {
        func machine(_ number: UInt64, _ address: IPAddress) -> AccessDirectory.Machine {
            AccessDirectory.Machine(
                id: NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0)),
                addresses: [address])
        }
        func service(_ name: String, _ address: IPAddress, _ ports: [AccessService])
            -> AccessDirectory.Service
        {
            .init(name: name, prefix: IPPrefix(host: address), ports: ports, isLocal: true)
        }
        var directory = AccessDirectory(
            local: machine(1, .v4(0x0A01_0001)), peers: [machine(2, client)])
        directory.services = [
            service("svc/n/a", shared, [.tcp(53...53), .tcp(54...54)]),
            service("svc/n/b", shared, [.udp(53...53), .tcp(55...55)]),
            service("svc/n/c", single, [.tcp(53...53)]),
        ]
        let rule = AccessRule(from: [.everyone], to: [.network(target)], allow: [.all])
        return PacketFilter(AccessEvaluator(ResolvedPolicy(rules: [rule])), directory: directory)
    }

    @Test(
        "A rule allows only the ports of its own Service, in both directions",
        arguments: [
            ("svc/n/a", "tcp/53 tcp/54 ping"), ("svc/n/b", "tcp/55 udp/53 ping"), ("svc/n/c", ""),
            ("svc/n/*", "tcp/52 tcp/53 tcp/54 tcp/55 tcp/56 udp/53 udp/54 ping"),
        ])
    func ports(target: String, expected: String) throws {
        let filter = filter(allowing: target)
        for text in ["tcp/52", "tcp/53", "tcp/54", "tcp/55", "tcp/56", "udp/53", "udp/54", "ping"] {
            let service = try #require(AccessService(text))
            let request = TestPacket(client, shared, request: service)
            let isAllowed = expected.contains(text)
            #expect(filter.verdict(request.bytes, .inbound).isDenied != isAllowed, "\(text)")
            #expect(filter.verdict(request.bytes, .forwarded).isDenied != isAllowed, "\(text)")
            #expect(filter.verdict(request.response.bytes, .outbound).isDenied != isAllowed)
            let owner = try #require(filter.portOwners(at: shared, of: service)?.first).owner
            let decision = filter.evaluator.explain(
                from: filter.endpoint(at: client), to: owner, service)
            #expect(decision.isAllowed == isAllowed, "\(text)")
        }
        let other = TestPacket(client, single, request: .tcp(53...53))
        #expect(
            filter.verdict(other.bytes, .inbound).isDenied
                == ["svc/n/a", "svc/n/b"].contains(target))
    }
}
