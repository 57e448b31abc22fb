import NetAddress
import Proxy
import Testing

@Suite("Proxy handshake")
struct ProxyHandshakeTests {
    private static let greeting: [UInt8] = [5, 1, 0]
    private static let name: [UInt8] = [5, 1, 0, 3, 4] + Array("anna".utf8) + [0, 80]

    /// Returns the steps up to the first `wait`, `connect` or `refuse`.
    private static func steps(
        _ handshake: inout ProxyHandshake, _ bytes: [UInt8]
    ) -> [ProxyHandshake.Step] {
        handshake.append(bytes)
        var steps: [ProxyHandshake.Step] = []
        while true {
            let step = handshake.next()
            if step == .wait { return steps }
            steps.append(step)
            guard case .reply = step else { return steps }
        }
    }

    private static func steps(
        _ bytes: [UInt8], login: ProxyLogin? = nil
    ) -> [ProxyHandshake.Step] {
        var handshake = ProxyHandshake(login: login)
        return steps(&handshake, bytes)
    }

    private static func steps(_ head: String, login: ProxyLogin? = nil) -> [ProxyHandshake.Step] {
        steps(Array(head.replacing("\n", with: "\r\n").utf8), login: login)
    }

    private static func refusal(_ head: String, login: ProxyLogin? = nil) -> String? {
        guard case .refuse(let bytes)? = steps(head, login: login).last else { return nil }
        return String(decoding: bytes, as: UTF8.self)
    }

    @Test("SOCKS5 accepts IPv4, IPv6 and hostname targets")
    func socksAcceptsAllTargetTypes() throws {
        let ipv6 = try #require(IPAddress("fd00::7"))
        for (address, target) in [
            ([1, 10, 1, 2, 3], ProxyTarget(.v4(0x0A01_0203), port: 80)),
            ([4] + ipv6.bytes, ProxyTarget(ipv6, port: 80)),
            ([3, 4] + Array("anna".utf8), ProxyTarget(host: "anna", port: 80)),
            ([3, 8] + Array("10.1.2.3".utf8), ProxyTarget(.v4(0x0A01_0203), port: 80)),
        ] as [([UInt8], ProxyTarget)] {
            #expect(
                Self.steps(Self.greeting + [5, 1, 0] + address + [0, 80]) == [
                    .reply([5, 0]), .connect(target),
                ])
        }
    }

    @Test("A SOCKS5 request may arrive byte by byte and be followed by data")
    func socksParsesIncrementalRequest() {
        var handshake = ProxyHandshake()
        var steps: [ProxyHandshake.Step] = []
        for byte in Self.greeting + Self.name { steps += Self.steps(&handshake, [byte]) }
        #expect(steps == [.reply([5, 0]), .connect(ProxyTarget(host: "anna", port: 80))])
        handshake.append([1, 2, 3])
        #expect(handshake.next() == .wait && handshake.rest == [1, 2, 3])
        #expect(handshake.answer(.connected) == [5, 0, 0, 1, 0, 0, 0, 0, 0, 0])
        #expect(
            ProxyOutcome.allCases.map { handshake.answer($0)[1] } == [0, 5, 4, 4, 2])
    }

    @Test("Unsupported SOCKS commands, address types, methods and versions are rejected")
    func rejectsUnsupportedSOCKSRequests() {
        // BIND, UDP ASSOCIATE, and an unknown address type.
        #expect(Self.steps(Self.greeting + [5, 2, 0, 1, 0]).last == .refuse(reply(7)))
        #expect(Self.steps(Self.greeting + [5, 3, 0, 1, 0]).last == .refuse(reply(7)))
        #expect(Self.steps(Self.greeting + [5, 1, 0, 9, 0]).last == .refuse(reply(8)))
        // GSSAPI alone, SOCKS4, TLS.
        #expect(Self.steps([5, 1, 1]) == [.refuse([5, 0xFF])])
        #expect(Self.steps([4, 1, 0, 80]) == [.refuse([])])
        #expect(Self.steps([0x16, 3, 1]) == [.refuse([])])
    }

    private func reply(_ code: UInt8) -> [UInt8] { [5, code, 0, 1, 0, 0, 0, 0, 0, 0] }

    @Test("SOCKS5 and HTTP require the password if one is configured")
    func requiresConfiguredPassword() throws {
        let login = try #require(ProxyLogin("bert:se:cret"))
        #expect(Self.steps([5, 1, 0], login: login) == [.refuse([5, 0xFF])])
        let asked: [UInt8] = [5, 2, 0, 2]
        let right = [1, 4] + Array("bert".utf8) + [7] + Array("se:cret".utf8)
        #expect(
            Self.steps(asked + right + Self.name, login: login) == [
                .reply([5, 2]), .reply([1, 0]), .connect(ProxyTarget(host: "anna", port: 80)),
            ])
        let wrong = [1, 4] + Array("bert".utf8) + [7] + Array("se:creT".utf8)
        #expect(Self.steps(asked + wrong + Self.name, login: login).last == .refuse([1, 1]))

        let head = "CONNECT anna:80 HTTP/1.1\n"
        #expect(
            Self.refusal(head + "\n", login: login)?.contains("\r\nProxy-Authenticate: ") == true)
        // "bert:se:cret" and "bert:secret".
        for (digits, isRight) in [("YmVydDpzZTpjcmV0", true), ("YmVydDpzZWNyZXQ=", false)] {
            let steps = Self.steps(
                head + "proxy-authorization: Basic \(digits)\n\n", login: login)
            #expect((steps == [.connect(ProxyTarget(host: "anna", port: 80))]) == isRight)
        }
        for text in ["", "bert", ":x", "bert:", String(repeating: "u", count: 256) + ":x"] {
            #expect(ProxyLogin(text) == nil)
        }
    }

    @Test("HTTP CONNECT accepts hostnames and IPv6 addresses")
    func connectAcceptsHostnamesAndIPv6() throws {
        let ipv6 = try #require(IPAddress("fd00::7"))
        for (text, target) in [
            ("anna.mesh.internal:443", ProxyTarget(host: "anna.mesh.internal", port: 443)),
            ("[fd00::7]:22", ProxyTarget(ipv6, port: 22)),
        ] {
            #expect(Self.steps("CONNECT \(text) HTTP/1.1\nHost: \(text)\n\n") == [.connect(target)])
        }
        var handshake = ProxyHandshake()
        _ = Self.steps(&handshake, Array("CONNECT a:1 HTTP/1.1\r\n\r\nmore".utf8))
        #expect(handshake.rest == Array("more".utf8))
        let answer = String(decoding: handshake.answer(.connected), as: UTF8.self)
        #expect(answer == "HTTP/1.1 200 Connection established\r\n\r\n")
        #expect(handshake.answer(.outside).starts(with: Array("HTTP/1.1 403 ".utf8)))
    }

    @Test("Invalid HTTP requests get status 400 or a hint to use CONNECT")
    func invalidHTTPRequestGetsErrorOrHint() {
        #expect(Self.refusal("GET https://anna/ HTTP/1.1\n\n")?.contains("CONNECT") == true)
        #expect(Self.refusal("CONNECT anna HTTP/1.1\n\n")?.hasPrefix("HTTP/1.1 400 ") == true)
        #expect(Self.refusal("CONNECT anna:80\n\n")?.hasPrefix("HTTP/1.1 400 ") == true)
        #expect(Self.refusal("HELO anna\n\n")?.hasPrefix("HTTP/1.1 400 ") == true)
    }

    @Test("An unterminated HTTP head is rejected at the size limit")
    func rejectsUnterminatedHeadAtLimit() {
        let long = Array("CONNECT ".utf8) + [UInt8](repeating: 97, count: ProxyHandshake.inputLimit)
        #expect(Self.steps(Array(long.dropLast(9))).isEmpty)
        guard case .refuse? = Self.steps(long).last else {
            Issue.record("the proxy waits for a head beyond its limit")
            return
        }
    }
}
