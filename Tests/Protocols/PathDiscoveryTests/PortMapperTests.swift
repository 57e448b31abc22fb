import CoreInputs
import MeshBase
import NetAddress
import PathDiscovery
import StateComparison
import Testing

private let gateway = IPAddress.v4(0xC0A8_0101)
private let client = IPAddress.v4(0xC0A8_0102)
private let server = SocketAddress(ip: gateway, port: 5_351)

/// A port mapper whose gateway is simulated by the test.
private struct Bench {
    var random = SeededGenerator(seed: 4)
    var mapper: PortMapper
    var now = BootInstant(nanoseconds: 1_000_000_000)
    var actions: [PortMappingAction] = []

    init() {
        mapper = PortMapper(internalPort: 41_641, random: &random)
        withCoreContext(at: now, into: &actions) { mapper.setGateway(gateway, client: client, &$0) }
    }

    /// Returns the datagrams sent since the last call.
    mutating func sent() -> [[UInt8]] {
        defer { actions = [] }
        return actions.compactMap { if case .send(let bytes, _) = $0 { bytes } else { nil } }
    }

    mutating func receive(_ datagram: [UInt8], from source: SocketAddress = server) {
        withCoreContext(at: now, random: &random, into: &actions) {
            mapper.receive(datagram, from: source, &$0)
        }
    }

    /// Advances time through the mapper's next `rounds` deadlines.
    mutating func wait(_ rounds: Int) {
        for _ in 0..<rounds {
            guard let due = mapper.deadline else { return }
            now = max(now, due)
            withCoreContext(at: now, random: &random, into: &actions) { mapper.timeout(&$0) }
        }
    }

    /// Returns the last HTTP request and its ID, which is 0 if there is none.
    mutating func request() -> (UInt32, String) {
        defer { actions = [] }
        for case .exchange(let number, let bytes, _) in actions.reversed() {
            return (number, String(decoding: bytes, as: UTF8.self))
        }
        return (0, "")
    }

    mutating func answer(_ number: UInt32, _ text: String?) {
        withCoreContext(at: now, random: &random, into: &actions) { step in
            mapper.exchanged(number, answer: text.map { Array($0.utf8) }, &step)
        }
    }

    var state: StateSnapshot { StateSnapshot(mapper) }
}

private func bytes(_ hex: String) -> [UInt8] { [UInt8](hex: hex.filter { $0 != " " }) ?? [] }

/// RFC 6887 figure 9 filled in: lifetime 7200, 192.168.1.2, UDP, internal 41641.
private func pcpResponse(to request: [UInt8], result: UInt8 = 0, epoch: UInt8 = 9) -> [UInt8] {
    bytes("02 81 00") + [result] + bytes("00001c20 000000") + [epoch]
        + bytes("000000000000000000000000") + Array(request[24..<42])
        + bytes("c353 00000000000000000000ffff 2d120202")
}

@Test("A PCP request matches RFC 6887, and its response sets the mapped address")
func pcp() throws {
    var bench = Bench()
    let request = try #require(bench.sent().first)
    #expect(
        request[..<24]
            == bytes("02010000 00001c20 00000000000000000000ffffc0a80102")[...])
    #expect(request[36...] == bytes("11000000 a2a9a2a9 00000000000000000000ffff00000000")[...])
    #expect(request.count == 60)
    bench.receive(pcpResponse(to: request))
    #expect(bench.mapper.mapped == SocketAddress(ip: .v4(0x2D12_0202), port: 50_003))
    #expect(bench.mapper.mappedBy == .pcp)
}

@Test("A mapping is renewed at half its lifetime and deleted when the node stops")
func renewal() throws {
    var bench = Bench()
    let first = try #require(bench.sent().first)
    bench.receive(pcpResponse(to: first))
    let begin = bench.now
    // Until then, the epoch is polled every 15 s.
    bench.wait(3_600 / 15 - 1)
    #expect(bench.sent().allSatisfy { $0.count == 24 })
    bench.wait(1)
    #expect(bench.now - begin == .seconds(3_600))
    let second = try #require(bench.sent().last)
    #expect(second[24..<36] == first[24..<36], "the nonce names the mapping")
    #expect(second[42..<44] == bytes("c353")[...], "what stands is wished for")
    bench.receive(pcpResponse(to: second))
    bench.actions = []
    withCoreContext(into: &bench.actions) { bench.mapper.leave(&$0) }
    let last = try #require(bench.sent().last)
    #expect(last[4..<8] == bytes("00000000")[...], "a lifetime of 0 removes it")
    #expect(last[24..<36] == first[24..<36])
}

@Test("The mapper falls back to NAT-PMP when the gateway rejects PCP")
func natPMP() throws {
    var bench = Bench()
    _ = bench.sent()
    // RFC 6887 appendix A: such a gateway reports version 2 as unsupported.
    bench.receive(bytes("0081 0001 00000010"))
    #expect(bench.sent() == [bytes("0000")])
    // RFC 6886 section 3.2: success, epoch 16, 45.18.2.2.
    bench.receive(bytes("0080 0000 00000010 2d120202"))
    #expect(bench.sent() == [bytes("0001 0000 a2a9 a2a9 00001c20")])
    bench.receive(bytes("0081 0000 00000010 a2a9 c353 00001c20"))
    #expect(bench.mapper.mapped == SocketAddress(ip: .v4(0x2D12_0202), port: 50_003))
    #expect(bench.mapper.mappedBy == .natPMP)
    bench.actions = []
    withCoreContext(into: &bench.actions) { bench.mapper.leave(&$0) }
    #expect(bench.sent() == [bytes("0001 0000 a2a9 0000 00000000")])
}

@Test("The mapping is renewed when the gateway announces a restart")
func announcedRestart() throws {
    var bench = Bench()
    let first = try #require(bench.sent().first)
    bench.receive(pcpResponse(to: first, epoch: 200))
    bench.actions = []
    bench.now = bench.now + .seconds(100)
    // An announcement with the expected epoch changes nothing.
    bench.receive(bytes("02800000 00000000 0000012c 000000000000000000000000"))
    #expect(bench.sent().isEmpty)
    bench.receive(bytes("02800000 00000000 00000003 000000000000000000000000"))
    #expect(bench.sent().count == 1)
    #expect(bench.mapper.mapped != nil, "until it is known otherwise it stands")
}

/// The gateway restarts just after it maps the port.
@Test("An unannounced gateway restart is detected from its epoch")
func silentRestart() throws {
    var bench = Bench()
    let first = try #require(bench.sent().first)
    bench.receive(pcpResponse(to: first, epoch: 2))
    bench.actions = []
    bench.wait(1)
    #expect(bench.sent() == [bytes("02000000 00000000 00000000000000000000ffffc0a80102")])
    // The epoch is 14 seconds instead of the expected 17.
    bench.receive(bytes("02800000 00000000 0000000e 000000000000000000000000"))
    let again = try #require(bench.sent().last)
    #expect(again.count == 60 && again[24..<36] == first[24..<36])
    bench.receive(pcpResponse(to: again, epoch: 14))
    bench.actions = []
    bench.wait(1)
    _ = bench.sent()
    bench.receive(bytes("02800000 00000000 0000001d 000000000000000000000000"))
    #expect(bench.sent().isEmpty, "its clock goes as ours does")
}

@Test("A restart within a second of the mapping is detected although the epoch is rounded up")
func roundedEpoch() throws {
    var bench = Bench()
    bench.receive(pcpResponse(to: try #require(bench.sent().first), epoch: 2))
    bench.actions = []
    bench.now = bench.now + .milliseconds(14_900)
    bench.receive(bytes("02800000 00000000 0000000f 000000000000000000000000"))
    #expect(bench.sent().count == 1)
}

/// The restart takes longer than the retransmissions.
@Test("The mapper retries as soon as an offline gateway announces itself")
func returningGateway() throws {
    var bench = Bench()
    bench.receive(pcpResponse(to: try #require(bench.sent().first), epoch: 200))
    bench.actions = []
    bench.receive(bytes("02800000 00000000 00000000 000000000000000000000000"))
    bench.wait(12)
    #expect(bench.mapper.mapped == nil)
    _ = bench.sent()
    bench.wait(1)
    #expect(bench.sent().last?.count == 24)
    bench.receive(bytes("02800000 00000000 00000009 000000000000000000000000"))
    let again = try #require(bench.sent().last)
    bench.receive(pcpResponse(to: again, epoch: 9))
    #expect(bench.mapper.mappedBy == .pcp)
}

@Test("A mapping that cannot be renewed is dropped")
func lostMapping() throws {
    var bench = Bench()
    bench.receive(pcpResponse(to: try #require(bench.sent().first)))
    // Half the lifetime of epoch polls, then four timeouts.
    bench.wait(3_600 / 15 + 4)
    #expect(bench.mapper.mapped == nil)
    #expect(bench.actions.contains(.changed))
}

@Test("The mapper falls back to UPnP when PCP and NAT-PMP get no response")
func upnp() {
    var bench = Bench()
    _ = bench.sent()
    bench.wait(6)
    let searches = bench.sent().map { String(decoding: $0, as: UTF8.self) }
    #expect(searches.contains { $0.hasPrefix("M-SEARCH * HTTP/1.1\r\n") })
    let socketAddress = SocketAddress(ip: gateway, port: 1_900)
    bench.receive(
        Array("HTTP/1.1 200 OK\r\nLOCATION: http://192.168.1.1:5000/root.xml\r\n\r\n".utf8),
        from: socketAddress)
    var (number, request) = bench.request()
    #expect(request.hasPrefix("GET /root.xml HTTP/1.1\r\nHost: 192.168.1.1:5000\r\n"))
    let description = """
        <root><service><serviceType>urn:schemas-upnp-org:service:Layer3Forwarding:1</serviceType>
        <controlURL>/l3</controlURL></service><service>
        <serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType>
        <controlURL>/control</controlURL></service></root>
        """
    // Some devices use chunked encoding.
    let size = String(description.utf8.count, radix: 16)
    bench.answer(
        number,
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n\(size)\r\n\(description)\r\n0\r\n\r\n"
    )
    (number, request) = bench.request()
    #expect(
        request.contains("SOAPAction: \"urn:schemas-upnp-org:service:WANIPConnection:1#GetExternal")
    )
    bench.answer(
        number,
        "HTTP/1.1 200 OK\r\n\r\n<NewExternalIPAddress>45.18.2.2</NewExternalIPAddress>")
    (number, request) = bench.request()
    // The external port differs from the internal one, which peers have already probed.
    #expect(request.contains("<NewExternalPort>8873</NewExternalPort>"))
    #expect(request.contains("<NewInternalClient>192.168.1.2</NewInternalClient>"))
    // First a port conflict, then a gateway that supports only permanent leases.
    bench.answer(number, "HTTP/1.1 500 Error\r\n\r\n<errorCode>718</errorCode>")
    (number, request) = bench.request()
    #expect(!request.contains("<NewExternalPort>8873</NewExternalPort>"))
    bench.answer(number, "HTTP/1.1 500 Error\r\n\r\n<errorCode>725</errorCode>")
    (number, request) = bench.request()
    #expect(request.contains("<NewLeaseDuration>0</NewLeaseDuration>"))
    bench.answer(number, "HTTP/1.1 200 OK\r\n\r\n")
    #expect(bench.mapper.mappedBy == .upnp && bench.mapper.mapped?.ip == .v4(0x2D12_0202))
    bench.actions = []
    withCoreContext(into: &bench.actions) { bench.mapper.leave(&$0) }
    request = bench.request().1
    #expect(request.contains("#DeletePortMapping"))
}

@Test(
    "The mapper skips a UPnP service that is not connected",
    arguments: [
        ["500 Error\r\n\r\n"], ["200 OK\r\n\r\n<NewExternalIPAddress></NewExternalIPAddress>"],
        ["200 OK\r\n\r\n<NewExternalIPAddress>0.0.0.0</NewExternalIPAddress>"],
        [
            "200 OK\r\n\r\n<NewExternalIPAddress>45.18.9.9</NewExternalIPAddress>",
            "500 Error\r\n\r\n<errorCode>501</errorCode>",
        ],
    ])
func idleUPnPService(responses: [String]) {
    var bench = Bench()
    bench.wait(6)
    bench.receive(
        Array("HTTP/1.1 200 OK\r\nLOCATION: http://192.168.1.1:5000/root.xml\r\n\r\n".utf8),
        from: SocketAddress(ip: gateway, port: 1_900))
    let services = ["IP", "PPP"].map {
        "<service>urn:schemas-upnp-org:service:WAN\($0)Connection:1<controlURL>/\($0)</controlURL></service>"
    }
    let connected = "200 OK\r\n\r\n<NewExternalIPAddress>45.18.2.2</NewExternalIPAddress>"
    for response in ["200 OK\r\n\r\n" + services.joined()] + responses + [connected] {
        bench.answer(bench.request().0, "HTTP/1.1 " + response)
    }
    let (number, request) = bench.request()
    #expect(request.hasPrefix("POST /PPP ") && request.contains("#AddPortMapping"))
    bench.answer(number, "HTTP/1.1 200 OK\r\n\r\n")
    #expect(bench.mapper.mapped?.ip == .v4(0x2D12_0202))
}

/// Returns a bench with an established UPnP mapping.
private func benchWithUPnP() -> Bench {
    var bench = Bench()
    bench.wait(6)
    bench.receive(
        Array("HTTP/1.1 200 OK\r\nLOCATION: http://192.168.1.1:5000/root.xml\r\n\r\n".utf8),
        from: SocketAddress(ip: gateway, port: 1_900))
    for page in [
        "<service>urn:schemas-upnp-org:service:WANIPConnection:1<controlURL>/c</controlURL></service>",
        "<NewExternalIPAddress>45.18.2.2</NewExternalIPAddress>", "",
    ] {
        bench.answer(bench.request().0, "HTTP/1.1 200 OK\r\n\r\n" + page)
    }
    bench.actions = []
    return bench
}

/// UPnP has no epoch, so the mapper polls the mapping itself.
@Test("A lost UPnP mapping is recreated within a minute")
func lostUPnPMapping() {
    var bench = benchWithUPnP()
    let mapped = bench.mapper.mapped
    let begin = bench.now
    bench.wait(1)
    #expect(mapped != nil && bench.now - begin == .seconds(60))
    var (number, request) = bench.request()
    #expect(request.contains("#GetSpecificPortMappingEntry"))
    #expect(request.contains("<NewExternalPort>8873</NewExternalPort>"))
    bench.answer(
        number, "HTTP/1.1 200 OK\r\n\r\n<NewInternalClient>192.168.1.2</NewInternalClient>")
    #expect(bench.actions.isEmpty, "it stands")

    // The gateway restarted and lost the mapping.
    bench.wait(1)
    (number, request) = bench.request()
    #expect(request.contains("#GetSpecificPortMappingEntry"))
    bench.answer(number, "HTTP/1.1 500 Error\r\n\r\n<errorCode>714</errorCode>")
    (number, request) = bench.request()
    #expect(request.contains("#AddPortMapping"))
    #expect(request.contains("<NewExternalPort>8873</NewExternalPort>"))
    bench.answer(number, "HTTP/1.1 200 OK\r\n\r\n")
    #expect(bench.mapper.mapped == mapped && bench.actions.isEmpty)
    // The mapping is polled every minute and renewed after 30 minutes.
    for _ in 0..<30 {
        bench.wait(1)
        (number, request) = bench.request()
        #expect(request.contains("#GetSpecificPortMappingEntry"))
        bench.answer(
            number, "HTTP/1.1 200 OK\r\n\r\n<NewInternalClient>192.168.1.2</NewInternalClient>")
    }
    bench.wait(1)
    #expect(bench.request().1.contains("#AddPortMapping"))
}

/// A gateway that has mapped a port before is probably restarting.
@Test("An offline UPnP gateway is retried after a minute, starting with PCP")
func absentUPnPGateway() {
    var bench = benchWithUPnP()
    bench.wait(1)
    bench.answer(bench.request().0, nil)
    #expect(bench.mapper.mapped == nil)
    let begin = bench.now
    bench.wait(9)
    bench.actions = []
    bench.wait(2)
    let asked = bench.sent().map(\.count)
    #expect(asked.first == 60 && bench.now - begin < .seconds(90), "PCP comes first: \(asked)")
}

@Test("A UPnP description on another host is not fetched")
func foreignDescription() {
    for url in [
        "http://192.168.1.9:5000/", "http://gateway/", "https://192.168.1.1/", "http://[::1]/",
        "http://192.168.1.1:0/", "http://192.168.1.1:99999/", "http://192.168.1.1/a b",
    ] {
        var bench = Bench()
        bench.wait(6)
        bench.receive(
            Array("HTTP/1.1 200 OK\r\nLOCATION: \(url)\r\n\r\n".utf8),
            from: SocketAddress(ip: gateway, port: 1_900))
        #expect(bench.request().0 == 0, "\(url)")
    }
}

@Test("Garbage and datagrams from other hosts do not affect the mapping")
func hostileDatagrams() throws {
    var bench = Bench()
    let request = try #require(bench.sent().first)
    let before = bench.state
    let stranger = SocketAddress(ip: .v4(0xC0A8_0109), port: 5_351)
    bench.receive(pcpResponse(to: request), from: stranger)
    #expect(bench.state.changes(since: before) == [])
    var otherNonce = pcpResponse(to: request)
    otherNonce[24] ^= 1
    bench.receive(otherNonce)
    #expect(bench.state.changes(since: before) == [])
    for count in 0..<200 {
        var garbage = bench.random.bytes(count)
        // Clear the response bit, so that this is never a valid error response.
        if count > 1 { garbage[1] &= 0x7F }
        bench.receive(garbage)
        bench.receive(garbage, from: SocketAddress(ip: gateway, port: 1_900))
    }
    bench.answer(77, "HTTP/1.1 200 OK\r\n\r\n")
    #expect(bench.state.changes(since: before) == [] && bench.actions.isEmpty)
}

@Test("A gateway without port mapping is retried less and less often")
func retriesGatewayWithoutPortMapping() {
    var bench = Bench()
    for seconds in [60, 120, 240, 480, 600, 600] {
        // Each of the three protocols times out three times.
        bench.wait(9)
        let begin = bench.now
        bench.wait(1)
        #expect(bench.now - begin == .seconds(seconds))
    }
}

@Test("A gateway that restarts during the first UPnP request is retried after a minute")
func retriesInterruptedFirstMapping() {
    var bench = Bench()
    bench.wait(6)
    bench.receive(
        Array("HTTP/1.1 200 OK\r\nLOCATION: http://192.168.1.1:5000/root.xml\r\n\r\n".utf8),
        from: SocketAddress(ip: gateway, port: 1_900))
    bench.answer(bench.request().0, nil)
    #expect(bench.mapper.deadline == bench.now + .seconds(60))
}
