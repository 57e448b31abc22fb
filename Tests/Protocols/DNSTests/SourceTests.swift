import DNS
import MeshBase
import NetAddress
import Testing

@Suite("Cookies, rate limits and access control")
struct SourceTests {
    // RFC 9018 appendix A: a new cookie, and one for each secret during a rollover.
    @Test(
        "Server cookies match the RFC 9018 vectors, and altered or expired ones fail",
        arguments: [
            (
                "198.51.100.100", "e5e973e5a6b2a43f48e7dc849e37bfcf", "2464c4abcf10c957",
                UInt32(0x5CF7_9F11), "010000005cf79f111f8130c3eee29480"
            ),
            (
                "2001:db8:220:1:59de:d0f4:8769:82b8", "445536bcd2513298075a5d379663c962",
                "22681ab97d52c298", 0x5CF7_C609, "010000005cf7c609a6bb79d16625507a"
            ),
            (
                "2001:db8:220:1:59de:d0f4:8769:82b8", "dd3bdf9344b678b185a6f5cb60fca715",
                "22681ab97d52c298", 0x5CF7_C579, "010000005cf7c57926556bd0934c72f8"
            ),
        ])
    func cookiesMatchRFC9018(
        _ client: String, _ secret: String, _ own: String, _ seconds: UInt32, _ expected: String
    ) throws {
        let cookie = ServerCookie(secret: try bytes(secret))
        let address = try #require(IPAddress(client))
        let option = cookie.option(for: try bytes(own), of: address, at: seconds)
        #expect(option.hex == own + expected)
        #expect(cookie.isValid(option, of: address, at: seconds + 3600))
        #expect(!cookie.isValid(option, of: address, at: seconds + 3601))
        #expect(cookie.isValid(option, of: address, at: seconds - 300))
        #expect(!cookie.isValid(option, of: address, at: seconds - 301))
        #expect(!cookie.isValid(option, of: .v4(1), at: seconds))
        for position in [0, 8, 15, 23] {
            var wrong = option
            wrong[position] ^= 1
            #expect(!cookie.isValid(wrong, of: address, at: seconds))
        }
    }

    @Test("A client with a valid cookie is unaffected by a spoofed flood from its address")
    func validCookieBypassesSpoofedFlood() throws {
        var bench = try limitedBench(rate: 3)
        var edns = EDNS()
        edns.cookie = Array(1...8)
        try bench.query("node-1.mesh.internal", edns: edns)
        let cookie = try #require(try bench.takeReply().edns).cookie
        #expect(cookie.count == 24)
        #expect(cookie.prefix(8) == Array(1...8)[...])
        // A spoofer exhausts the address's rate limit.
        for _ in 0..<10 { try bench.query("node-1.mesh.internal") }
        #expect(bench.drops == Array(repeating: .rateLimited, count: 4))
        bench.actions = []
        edns.cookie = cookie
        try bench.query("node-1.mesh.internal", edns: edns)
        #expect(try bench.takeReply().edns?.cookie == cookie)
        bench.pass(.seconds(86_400 - 60))
        try bench.query("node-1.mesh.internal", edns: edns)
        let fresh = try #require(try bench.takeReply().edns).cookie
        // The secret rotates, and a cookie issued a minute earlier stays valid.
        bench.pass(.seconds(120))
        for _ in 0..<10 { try bench.query("node-1.mesh.internal") }
        bench.actions = []
        edns.cookie = fresh
        try bench.query("node-1.mesh.internal", edns: edns)
        #expect(try bench.takeReply().edns?.cookie != fresh)
    }

    @Test("A cookie with an invalid length gets FORMERR", arguments: [1, 7, 9, 15, 41])
    func invalidCookieLengthGetsFORMERR(_ count: Int) throws {
        var bench = try ResolverHarness()
        var edns = EDNS()
        edns.cookie = [UInt8](repeating: 7, count: count)
        try bench.query("node-1.mesh.internal", edns: edns)
        #expect(try bench.takeReply().code == .formatError)
    }

    @Test("The rate limit applies per source and exempts loopback")
    func rateLimitIsPerSource() throws {
        var bench = try limitedBench(rate: 200)
        for _ in 0..<300 { try bench.query("node-1.mesh.internal") }
        // A client that gets a truncated response can retry over TCP.
        let replies = try bench.takeReplies()
        #expect(replies.prefix(200).allSatisfy { $0.answers.count == 1 })
        #expect(replies.dropFirst(200).allSatisfy { $0.flags.contains(.truncated) })
        #expect(replies.dropFirst(200).allSatisfy { $0.answers.isEmpty })
        #expect(replies.count == 250)
        #expect(bench.drops == Array(repeating: .rateLimited, count: 50))
        #expect(bench.resolver.counters.rateLimited == 100)
        let before = bench.snapshot
        try bench.query("node-1.mesh.internal")
        #expect(bench.snapshot.changes(since: before) == [])
        bench.actions = []
        var other = ResolverHarness.client(1)
        other.address.ip = .v4(0x0A01_0002)
        try bench.query("node-1.mesh.internal", from: other)
        #expect(try bench.takeReplies().count == 1)
        // A TCP client always gets a response, because it would otherwise wait.
        for _ in 0..<201 {
            try bench.query("node-1.mesh.internal", from: ResolverHarness.client(1, .tcp))
        }
        #expect(try bench.takeReplies().last?.code == .refused)
        bench.pass(.milliseconds(100))
        bench.actions = []
        for _ in 0..<30 { try bench.query("node-1.mesh.internal") }
        #expect(try bench.takeReplies().count { $0.answers.count == 1 } == 20)
        var local = ResolverHarness.client(1)
        local.address.ip = .v4(0x7F00_0001)
        for _ in 0..<300 { try bench.query("node-1.mesh.internal", from: local) }
        #expect(try bench.takeReplies().count == 300)
    }

    @Test("Local addresses and containers are allowed without limit, and others are refused")
    func allowsOnlyLocalAndContainerClients() throws {
        var bench = try limitedBench(rate: 3, clients: ["10.1.0.0/16"])
        let docker = try #require(IPPrefix("172.17.0.0/16"))
        func codes(of source: String, _ count: Int = 1) throws -> Set<ResponseCode> {
            var client = ResolverHarness.client(1)
            client.address.ip = try #require(IPAddress(source))
            for _ in 0..<count { try bench.query("node-1.mesh.internal", from: client) }
            return Set(try bench.takeReplies().map(\.code))
        }
        for stranger in ["172.17.0.2", "192.168.0.2", "198.51.100.7"] {
            #expect(try codes(of: stranger) == [.refused])
        }
        bench.resolver.setLocalClients(
            LocalClients(
                addresses: [try #require(IPAddress("192.168.0.2"))],
                containers: AccessList(allowed: [docker])))
        // A forwarder such as CoreDNS sends a whole cluster's queries from one source.
        for own in ["172.17.0.2", "192.168.0.2", "::ffff:172.17.0.3"] {
            #expect(try codes(of: own, 100) == [.noError])
        }
        #expect(bench.resolver.counters.rateLimited == 0)
        for stranger in ["198.51.100.7", "192.168.0.3", "172.18.0.2"] {
            #expect(try codes(of: stranger) == [.refused])
        }
    }

    @Test("An IPv6 /64 is rate-limited as one source")
    func ipv6SubnetIsOneSource() throws {
        var bench = try limitedBench(rate: 5)
        for number in 0..<20 {
            var client = ResolverHarness.client(1)
            client.address.ip = .v6(0x2001_0DB8_0000_0001, UInt64(number))
            try bench.query("node-1.mesh.internal", from: client)
        }
        #expect(try bench.takeReplies().count { $0.answers.count == 1 } == 5)
    }

    @Test("The rate limiter tracks at most 4,096 sources and still answers new ones")
    func trackedSourcesAreBounded() throws {
        var bench = try limitedBench(rate: 1)
        for number in 0..<10_000 {
            var client = ResolverHarness.client(1)
            client.address.ip = .v4(0x0B00_0000 + UInt32(number))
            try bench.query("node-1.mesh.internal", from: client)
        }
        #expect(try bench.takeReplies().count == 10_000)
        #expect(bench.resolver.knownSources == 4096)
    }
}

private func limitedBench(rate: Int, clients: [String] = []) throws -> ResolverHarness {
    var bench = try ResolverHarness()
    bench.resolver = Resolver(
        table: try sampleTable(),
        configuration: ResolverConfiguration(
            clients: clients.compactMap { IPPrefix($0) }, queriesPerSecond: rate))
    return bench
}

private func bytes(_ hex: String) throws -> [UInt8] {
    let digits = hex.compactMap(\.hexDigitValue).map(UInt8.init)
    return stride(from: 0, to: digits.count, by: 2).map { digits[$0] << 4 | digits[$0 + 1] }
}
