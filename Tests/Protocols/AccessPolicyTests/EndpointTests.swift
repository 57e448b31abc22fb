import AccessFixtures
import AccessPolicy
import MeshBase
import NetAddress
import Testing

@Suite("Addresses and their endpoints")
struct EndpointTests {
    private func verdict(
        _ filter: PacketFilter, _ direction: PacketDirection, _ from: String, _ to: String,
        _ service: String
    ) throws -> PacketVerdict {
        let packet = TestPacket(
            try #require(IPAddress(from)), try #require(IPAddress(to)),
            request: try #require(AccessService(service)))
        return filter.verdict(packet.bytes, direction)
    }

    @Test("A listed machine has only its listed groups, and an invited one is not `by-token`")
    func groups() {
        let evaluator = AccessEvaluator(ExampleSite.policy)
        #expect(evaluator.machine(Host.alpha.id, invitedGroups: ["admins"]).groups == ["nodes"])
        #expect(evaluator.machine(Host.sensor.id, invitedGroups: ["a", "b"]).groups == ["a", "b"])
        #expect(evaluator.machine(Host.sensor.id, invitedGroups: []).groups == ["by-token"])
    }

    @Test("Pods and the API address count as their machine, except for DNS")
    func workloads() throws {
        let alpha = ExampleSite.filter(on: .alpha) {
            $0.local.workloads = ExampleSite.prefixes("10.42.0.0/24", "10.1.255.254")
            $0.peers[1].workloads = ExampleSite.prefixes("10.42.1.0/24")
        }
        #expect(try verdict(alpha, .inbound, "10.42.1.9", "10.42.0.9", "ip/47") == .allow)
        for target in ["10.42.0.9", "10.1.255.254"] {
            #expect(try verdict(alpha, .inbound, "10.1.0.1", target, "tcp/22") == .allow)
            #expect(try verdict(alpha, .inbound, "10.1.0.4", target, "tcp/22") == .deny)
            #expect(try verdict(alpha, .inbound, "10.1.0.4", target, "tcp/53") == .deny)
        }
    }

    @Test(
        "A rule for the Internet opens no private address, member or network of the exit node",
        arguments: [
            "192.168.1.1", "169.254.169.254", "127.0.0.1", "100.64.0.1", "255.255.255.255",
            "203.0.113.2", "10.1.0.4", "192.168.7.5", "fd12::1", "fe80::1", "ff02::1",
            "::ffff:198.51.100.7",
        ])
    func internet(target: String) throws {
        let source = target.contains(":") ? "fd00::1" : "10.1.0.1"
        #expect(
            try verdict(ExampleSite.filter(on: .alpha), .inbound, source, target, "tcp/443")
                .isDenied)
    }

    @Test("A router does not forward between members")
    func transit() throws {
        let alpha = ExampleSite.filter(on: .alpha)
        #expect(try verdict(alpha, .inbound, "10.1.0.1", "10.1.0.3", "tcp/22") == .unknownAddress)
        #expect(try verdict(alpha, .outbound, "10.1.0.1", "10.1.0.3", "tcp/22") == .unknownAddress)
    }

    @Test("A network or the Internet is unreachable through a machine without that role")
    func roles() throws {
        var policy = ExampleSite.policy
        policy.networks["plant"]?.via = [.machine(Host.beta.id)]
        policy.exits = []
        for (host, direction) in [(Host.laptop, PacketDirection.outbound), (.alpha, .inbound)] {
            let filter = ExampleSite.filter(on: host, policy)
            #expect(try verdict(filter, direction, "10.1.0.1", "192.168.7.5", "tcp/22").isDenied)
            #expect(try verdict(filter, direction, "10.1.0.1", "198.51.100.7", "tcp/443").isDenied)
        }
    }

    @Test("An exit node carries traffic only for networks that have no subnet router")
    func publicNetworks() throws {
        var policy = ExampleSite.policy
        policy.networks["plant"]?.ranges = ExampleSite.prefixes("198.51.100.0/24")
        let routed = ExampleSite.filter(on: .laptop, policy)
        #expect(try verdict(routed, .inbound, "198.51.100.7", "10.1.0.1", "udp/5001").isDenied)
        policy.networks["plant"]?.via = []
        let named = ExampleSite.filter(on: .laptop, policy)
        for service in ["tcp/22", "tcp/443"] {
            #expect(try verdict(named, .outbound, "10.1.0.1", "198.51.100.7", service) == .allow)
        }
        #expect(try verdict(named, .outbound, "10.1.0.1", "198.51.101.7", "tcp/22") == .deny)
    }

    @Test("A guest has no groups behind an unlisted machine, and never a cluster role")
    func guests() throws {
        let hijacked = ExampleSite.filter(on: .beta) { $0.guests[0].server = Host.sensor.id }
        #expect(try verdict(hijacked, .inbound, "10.1.0.5", "10.1.0.3", "tcp/443") == .deny)
        var policy = ExampleSite.policy
        policy.guests[Host.phone.id.bytes]?.groups = ["nodes"]
        let beta = ExampleSite.filter(on: .beta, policy)
        #expect(try verdict(beta, .inbound, "10.1.0.5", "10.1.0.3", "tcp/22") == .deny)
    }

    @Test("An address with two owners belongs to neither")
    func conflicts() throws {
        let beta = ExampleSite.filter(on: .beta) { $0.peers[2].addresses = Host.laptop.addresses }
        for service in ["tcp/22", "tcp/8883"] {
            #expect(try verdict(beta, .inbound, "10.1.0.1", "10.1.0.3", service) == .unknownAddress)
        }
    }
}
