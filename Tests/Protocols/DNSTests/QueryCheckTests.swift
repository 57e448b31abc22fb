import DNS
import MeshBase
import NetAddress
import Testing

@Suite("Query handling")
struct QueryCheckTests {
    @Test("Names in the zone get authoritative answers")
    func zoneAnswersAreAuthoritative() throws {
        var bench = try ResolverHarness()
        try bench.query("Node-1.Mesh.internal", id: 99, edns: EDNS(dnssecOK: true))
        let reply = try bench.takeReply()
        #expect(reply.id == 99)
        #expect(reply.flags == [.response, .authoritative, .recursionDesired, .recursionAvailable])
        #expect(reply.questions.first?.name.description == "Node-1.Mesh.internal")
        #expect(reply.answers.count == 1)
        #expect(reply.edns == EDNS(dnssecOK: true))
        #expect(bench.actions.isEmpty)
        try bench.query("nobody.mesh.internal")
        #expect(try bench.takeReply().code == .nameError)
        try bench.query("node-1.mesh.internal", .mx)
        let noData = try bench.takeReply()
        #expect(noData.code == .noError)
        #expect(noData.authorities.count == 1)
        #expect(noData.edns == nil)
    }

    @Test("Queries for the zone and its reverse zones are never forwarded")
    func ownZonesAreNeverForwarded() throws {
        var bench = try ResolverHarness()
        for name in ["x.mesh.internal", "9.9.1.10.in-addr.arpa", "mesh.internal"] {
            for type in [RecordType.a, .ptr, .mx, .any, .axfr, RecordType(rawValue: 65)] {
                try bench.query(name, type)
            }
        }
        #expect(bench.upstreamQueryCount == 0)
        #expect(try bench.takeReplies().count == 18)
    }

    @Test("An unsupported opcode gets NOTIMP")
    func unsupportedOpcodeGetsNOTIMP() throws {
        var bench = try ResolverHarness()
        try bench.query("node-1.mesh.internal", flags: DNSFlags(rawValue: 0x2800))
        let reply = try bench.takeReply()
        #expect(reply.code == .notImplemented)
        #expect(reply.flags.opcode == 5)
    }

    @Test("A malformed query gets FORMERR")
    func malformedQueryGetsFORMERR() throws {
        var bench = try ResolverHarness()
        var two = DNSMessage(id: 3)
        let question = DNSQuestion(try #require(DNSName("node-1.mesh.internal")), .a)
        two.questions = [question, question]
        bench.send(two.encoded())
        #expect(try bench.takeReply().code == .formatError)
        bench.send(DNSMessage(id: 4).encoded())
        #expect(try bench.takeReply().code == .formatError)
        var one = DNSMessage(id: 5)
        one.questions = [question]
        bench.send(one.encoded() + [0])
        #expect(try bench.takeReply().code == .formatError)
        bench.send(Array(one.encoded().dropLast()))
        #expect(try bench.takeReply().code == .formatError)
    }

    @Test("An unsupported EDNS version gets BADVERS")
    func unsupportedEDNSVersionGetsBADVERS() throws {
        var bench = try ResolverHarness()
        try bench.query("node-1.mesh.internal", edns: EDNS(version: 1))
        let reply = try bench.takeReply()
        #expect(reply.code == .badVersion)
        #expect(reply.edns?.version == 0)
        #expect(reply.answers.isEmpty)
    }

    @Test("Responses and short messages are dropped without changing the state")
    func dropsResponsesAndShortMessages() throws {
        var bench = try ResolverHarness()
        let before = bench.snapshot
        var response = DNSMessage(id: 1, flags: .response)
        response.questions = [DNSQuestion(.root, .a)]
        bench.send(response.encoded())
        bench.send([1, 2, 3])
        bench.send([])
        #expect(bench.drops == [.unexpectedResponse, .tooShort, .tooShort])
        #expect(bench.snapshot.changes(since: before) == [])
        #expect(try bench.takeReplies().isEmpty)
    }

    @Test("External names are refused without an upstream or RD, and so are transfers")
    func externalQueriesNeedUpstreamAndRD() throws {
        var alone = try ResolverHarness(upstreams: [])
        try alone.query("example.com")
        #expect(try alone.takeReply().code == .refused)
        var bench = try ResolverHarness()
        try bench.query("example.com", flags: [])
        #expect(try bench.takeReply().code == .refused)
        try bench.query("example.com", .axfr)
        #expect(try bench.takeReply().code == .refused)
        #expect(bench.upstreamQueryCount == 0)
    }

    @Test("A client outside the allowed prefixes is refused")
    func disallowedClientIsRefused() throws {
        var bench = try ResolverHarness()
        bench.resolver = Resolver(
            table: try sampleTable(),
            configuration: ResolverConfiguration(
                upstreams: [ResolverHarness.first], clients: [try #require(IPPrefix("10.1.0.0/16"))]
            ))
        try bench.query("node-1.mesh.internal")
        #expect(try bench.takeReply().code == .noError)
        var stranger = ResolverHarness.client(1)
        stranger.address.ip = .v4(0xC633_6401)
        try bench.query("node-1.mesh.internal", from: stranger)
        #expect(try bench.takeReply().code == .refused)
    }

    @Test("A large answer is truncated over plain UDP, but not with EDNS or TCP")
    func truncatesOnlyOverPlainUDP() throws {
        let zone = try #require(DNSName("big.internal"))
        let hosts = [HostEntry(name: "many", addresses: (0..<60).map { .v4($0) })]
        var bench = try ResolverHarness()
        bench.resolver.table = NameTable(
            zone: zone, nameServer: "many", serial: 1, prefixes: [], hosts: hosts)
        try bench.query("many.big.internal")
        let cut = try bench.takeReply()
        #expect(cut.flags.contains(.truncated))
        // The header takes 12 bytes, the question 23, and each address 16.
        #expect(cut.answers.count == (512 - 12 - 23) / 16)
        try bench.query("many.big.internal", edns: EDNS(payloadSize: 4096))
        #expect(try bench.takeReply().answers.count == 60)
        try bench.query("many.big.internal", from: ResolverHarness.client(1, .tcp))
        #expect(try bench.takeReply().answers.count == 60)
    }

    @Test("Multiple addresses are rotated between responses")
    func rotatesAddresses() throws {
        var bench = try ResolverHarness()
        bench.resolver.table = NameTable(
            zone: try #require(DNSName("m.internal")), nameServer: "a", serial: 1, prefixes: [],
            hosts: [HostEntry(name: "a", addresses: [.v4(1), .v4(2), .v4(3)])])
        var firsts: Set<RecordData> = []
        for id in 0..<6 {
            try bench.query("a.m.internal", id: UInt16(id))
            let reply = try bench.takeReply()
            #expect(reply.answers.count == 3)
            firsts.insert(try #require(reply.answers.first).data)
        }
        #expect(firsts.count == 3)
    }
}
