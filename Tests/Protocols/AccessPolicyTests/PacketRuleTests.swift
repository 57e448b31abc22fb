import AccessFixtures
import AccessPolicy
import NetAddress
import Testing

/// Packets from the sensor to beta, which allows it tcp/8883, as beta's filter sees them.
@Suite("Packet rules")
struct PacketRuleTests {
    private let beta = ExampleSite.filter(on: .beta)
    private static let padding: [UInt8] = [0, 1, 4, 0, 0, 0, 0]

    private func packet(_ family: Int, _ content: TestPacket.Content) -> TestPacket {
        TestPacket(Host.sensor.addresses[family], Host.beta.addresses[family], content)
    }

    private func open(_ family: Int, _ port: UInt16 = 8883) -> TestPacket {
        packet(family, .tcp(40_000, port, flags: TestPacket.syn))
    }

    private func passes(_ packet: TestPacket) -> Bool {
        !beta.verdict(packet.bytes, .inbound).isDenied
    }

    @Test("A server cannot open a connection from its allowed port", arguments: [0, 1])
    func flags(family: Int) {
        for flags in UInt8.min...UInt8.max {
            let segment = packet(family, .tcp(40_000, 8883, flags: 0)).response
                .with { $0.content = .tcp(8883, 22, flags: flags) }
            let isOpening = flags & TestPacket.syn != 0 && flags & TestPacket.ack == 0
            #expect(beta.verdict(segment.bytes, .outbound) == (isOpening ? .deny : .allow))
        }
    }

    @Test("Only UDP that is allowed in one direction needs a record", arguments: [0, 1])
    func udp(family: Int) {
        let query = packet(family, .udp(40_000, 53))
        #expect(beta.verdict(query.bytes, .inbound) == .udpRequest)
        #expect(beta.verdict(query.response.bytes, .outbound) == .udpResponse)
        #expect(beta.verdict(packet(family, .udp(53, 161)).bytes, .inbound) == .udpResponse)
        let cluster = query.with { $0.source = Host.alpha.addresses[family] }
        #expect(beta.verdict(cluster.bytes, .inbound) == .allow)
    }

    @Test("A truncated packet is denied", arguments: [0, 1])
    func truncation(family: Int) {
        let extended = open(family).with {
            $0.options = [1, 1, 1, 0]
            $0.extensions = [(0, Self.padding), (60, Self.padding)]
        }
        let first = open(family).with { $0.fragment = (0, true) }
        for whole in [open(family), extended, first, packet(family, .udp(40_000, 53))] {
            #expect(passes(whole))
            for count in whole.bytes.indices {
                #expect(beta.verdict(Array(whole.bytes.prefix(count)), .inbound).isDenied)
            }
        }
    }

    @Test("A later fragment needs a rule, and must not reach the TCP header", arguments: [0, 1])
    func fragments(family: Int) {
        for offset in [8, 16, 24, 65_528] {
            #expect(
                passes(open(family, 22).with { $0.fragment = (offset, false) }) == (offset >= 24))
        }
        #expect(!passes(open(family, 22).with { $0.fragment = (0, true) }))
        #expect(!passes(open(family, 22).with { $0.fragment = (0, false) }))
        let unconnected = TestPacket(
            Host.phone.addresses[family], Host.laptop.addresses[family], .udp(1, 53)
        ).with { $0.fragment = (24, false) }
        #expect(ExampleSite.filter(on: .laptop).verdict(unconnected.bytes, .inbound) == .deny)
    }

    @Test("The filter follows at most eight IPv6 extension headers")
    func extensionHeaders() {
        for count in 1...10 {
            let chain = Array(repeating: (UInt8(60), Self.padding), count: count)
            #expect(passes(open(1).with { $0.extensions = chain }) == (count <= 8))
            #expect(!passes(open(1, 22).with { $0.extensions = chain }))
        }
        let long: [UInt8] = [1] + [UInt8](repeating: 0, count: 14)
        #expect(passes(open(1).with { $0.extensions = [(0, long)] }))
        let fragment: [UInt8] = [0, 0, 1, 0, 0, 0, 1]
        #expect(passes(open(1).with { $0.extensions = [(44, fragment)] }))
        #expect(!passes(open(1).with { $0.extensions = [(44, fragment), (60, Self.padding)] }))
        #expect(!passes(open(1).with { $0.extensions = [(44, fragment), (44, fragment)] }))
    }

    @Test("A source route is denied, because it changes the destination")
    func sourceRoutes() {
        for (type, isAllowed) in [(7, true), (131, false), (137, false)] {
            let options: [UInt8] = [1, UInt8(type), 7, 4, 10, 1, 0, 1]
            #expect(passes(open(0).with { $0.options = options }) == isAllowed)
        }
        for options: [UInt8] in [[7, 0, 0, 0], [7, 5, 0, 0], [1, 1, 1, 7]] {
            #expect(!passes(open(0).with { $0.options = options }))
        }
        #expect(passes(open(1).with { $0.extensions = [(43, [0, 4, 0, 0, 0, 0, 0])] }))
        #expect(!passes(open(1).with { $0.extensions = [(43, [0, 4, 1, 0, 0, 0, 0])] }))
    }

    @Test("An ICMP error passes only for an allowed packet of its receiver", arguments: [0, 1])
    func errors(family: Int) {
        let sent = open(family).response
        #expect(passes(sent.error()))
        #expect(!passes(open(family, 22).response.error()))
        #expect(!passes(sent.error().with { $0.destination = Host.alpha.addresses[family] }))
        #expect(!passes(sent.error().with { $0.fragment = (0, true) }))
        #expect(!passes(open(family).error().error()))
        let header = family == 0 ? 20 : 40
        for quoted in [header + 7, header + 8] {
            let body = Array(sent.bytes.prefix(quoted))
            #expect(passes(packet(family, .icmp(type: 3, body: body))) == (quoted == header + 8))
        }
        let otherFamily = open(1 - family).response.bytes
        #expect(!passes(packet(family, .icmp(type: 3, body: otherFamily))))
        // A redirect is not an error.
        #expect(!passes(packet(family, .icmp(type: family == 0 ? 5 : 137, body: sent.bytes))))
    }

    @Test("A protocol without ports needs a rule in its own direction", arguments: [0, 1])
    func otherProtocols(family: Int) {
        let policy = ResolvedPolicy(rules: [
            ExampleSite.rule(.group("sensors"), [.everyone], "ip/47 icmp")
        ])
        let filter = ExampleSite.filter(on: .beta, policy)
        for content: TestPacket.Content in [.raw(47, []), .icmp(type: 13, body: [])] {
            #expect(filter.verdict(packet(family, content).bytes, .inbound) == .allow)
            #expect(filter.verdict(packet(family, content).response.bytes, .outbound) == .deny)
        }
        #expect(filter.verdict(packet(family, .echo(isReply: false)).bytes, .inbound) == .allow)
        #expect(filter.verdict(packet(family, .raw(132, [])).bytes, .inbound) == .deny)
    }
}
