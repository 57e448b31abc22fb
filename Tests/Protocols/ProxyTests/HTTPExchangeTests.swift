import Proxy
import Testing

@Suite("The proxy forwards plain HTTP requests")
struct HTTPExchangeTests {
    private static let get = "GET http://anna/ HTTP/1.1\n\n"
    private static let chunked = "POST http://anna/ HTTP/1.1\nTransfer-Encoding: chunked\n\n"
    private static let ownFields = "Via: 1.1 edgevpn-swift\nConnection: close\n\n"

    private static func wire(_ text: String) -> [UInt8] {
        Array(text.replacing("\n", with: "\r\n").utf8)
    }

    private static func parse(
        _ bytes: [UInt8], login: ProxyLogin? = nil
    ) -> (step: ProxyHandshake.Step, handshake: ProxyHandshake) {
        var handshake = ProxyHandshake(login: login)
        handshake.append(bytes)
        let step = handshake.next()
        return (step, handshake)
    }

    private static func exchange(_ head: String) throws -> HTTPExchange {
        try #require(parse(wire(head)).handshake.exchange)
    }

    private static func status(_ head: String, login: ProxyLogin? = nil) -> String? {
        guard case .refuse(let bytes) = parse(wire(head), login: login).step else { return nil }
        return String(decoding: bytes.dropFirst(9).prefix(3), as: UTF8.self)
    }

    /// Feeds `bytes` in parts of `size` and returns how many belong to the body.
    private static func bodyCount(_ head: String, _ bytes: [UInt8], size: Int) throws -> Int {
        var exchange = try exchange(head)
        var total = 0
        for start in stride(from: 0, to: bytes.count, by: size) {
            total += try bytes[start...].prefix(size).withUnsafeBufferPointer {
                try exchange.bodyCount(in: $0)
            }
        }
        return total
    }

    @Test(
        "The URL determines the target, the path and the Host field",
        arguments: [
            ["GET http://anna/a?b=c", "anna", "80", "GET /a?b=c", "anna"],
            ["GET HTTP://anna:8080", "anna", "8080", "GET /", "anna:8080"],
            ["GET http://anna?q=/@#part", "anna", "80", "GET /?q=/@", "anna"],
            ["PUT http://user:secret@anna/", "anna", "80", "PUT /", "anna"],
            ["GET http://[fd00::7]/", "fd00::7", "80", "GET /", "[fd00::7]"],
            ["GET http://[fd00::7]:81/", "fd00::7", "81", "GET /", "[fd00::7]:81"],
            ["OPTIONS http://anna", "anna", "80", "OPTIONS *", "anna"],
        ])
    func urlIsRewritten(_ row: [String]) throws {
        let (step, handshake) = Self.parse(Self.wire("\(row[0]) HTTP/1.0\nhost: other\n\n"))
        let port = try #require(UInt16(row[2]))
        #expect(step == .connect(ProxyTarget(host: row[1], port: port)))
        #expect(
            handshake.exchange?.requestHead
                == Self.wire("\(row[3]) HTTP/1.0\nHost: \(row[4])\n" + Self.ownFields))
        #expect(handshake.answer(.connected).isEmpty)
        #expect(handshake.answer(.silent).starts(with: "HTTP/1.1 504 ".utf8))
    }

    @Test("The proxy's password and hop-by-hop fields do not reach the member")
    func hopByHopFieldsAreRemoved() throws {
        let login = try #require(ProxyLogin("bert:se:cret"))
        #expect(Self.status(Self.get, login: login) == "407")
        let kept = "Authorization: Bearer é\nContent-Length: 0\n"
        let head = """
            POST http://anna/ HTTP/1.1
            Proxy-Authorization: Basic YmVydDpzZTpjcmV0
            PROXY-Connection: Keep-Alive
            Connection: X-Hop , content-length
            x-hop: 1
            Keep-Alive: 5
            Upgrade: h2c
            TE: trailers
            \(kept)

            """
        #expect(
            Self.parse(Self.wire(head), login: login).handshake.exchange?.requestHead
                == Self.wire("POST / HTTP/1.1\nHost: anna\n" + kept + Self.ownFields))
    }

    @Test("A head may arrive byte by byte and use bare line feeds")
    func headArrivesSlowly() {
        var handshake = ProxyHandshake()
        let steps = "GET http://anna/ HTTP/1.1\nA: b\n\n".utf8.map { byte in
            handshake.append([byte])
            return handshake.next()
        }
        #expect(steps.dropLast().allSatisfy { $0 == .wait })
        #expect(steps.last == .connect(ProxyTarget(host: "anna", port: 80)))
    }

    @Test("A pipelined request is not part of the body", arguments: [1, 7, 1000])
    func bodyEnds(size: Int) throws {
        for (head, body) in [
            (Self.get, ""), ("POST http://anna/ HTTP/1.1\nContent-Length: 5\n\n", "hello"),
            (Self.chunked, "0\n\n"),
            (Self.chunked, "A;x=y\n0123456789\n5\n0\n\n\n0\nDigest: 1\n\n"),
        ] {
            let count = try Self.bodyCount(head, Self.wire(body + Self.get), size: size)
            #expect(count == Self.wire(body).count, "\(body)")
        }
    }

    @Test(
        "An invalid chunk is rejected",
        arguments: ["\r\n", "x\r\n", "-1\r\n", "1\nx", "1\rx", "1\r\nxy\r\n", "FFFFFFFFFFFFFFFFF"])
    func invalidChunk(_ body: String) {
        #expect(throws: HTTPRejection.self) {
            try Self.bodyCount(Self.chunked, Array(body.utf8), size: 100)
        }
    }

    @Test(
        "A request with ambiguous fields gets status 400",
        arguments: [
            "Content-Length: 1\nContent-Length: 2", "Content-Length: -1", "Content-Length: +1",
            "Content-Length:", "Content-Length: 99999999999999999999", "Content-Length : 1",
            "Content-Length: 1\nTransfer-Encoding: chunked", "Transfer-Encoding: gzip",
            "Transfer-Encoding:", "A: b\n folded", "A: b\rC: d", "no colon",
        ])
    func ambiguousFields(_ fields: String) {
        #expect(Self.status("POST http://anna/ HTTP/1.1\n\(fields)\n\n") == "400")
    }

    @Test(
        "A target that is not an http URL gets status 400",
        arguments: ["/", "https://anna/", "http:///", "http://anna:0/", "http://anna:99999/"])
    func invalidTarget(_ url: String) {
        #expect(Self.status("GET \(url) HTTP/1.1\n\n") == "400")
    }

    @Test("Interim responses pass, and the final one closes the connection", arguments: [1, 1000])
    func responseIsRewritten(size: Int) throws {
        let interim = "HTTP/1.1 100 Continue\n\nHTTP/1.1 200 OK\n"
        let response = Self.wire(
            interim + "Connection: keep-alive\nKeep-Alive: 5\nA: b\n\nbody\n\n")
        var exchange = try Self.exchange(Self.get)
        var output: [UInt8] = []
        for start in stride(from: 0, to: response.count, by: size) {
            output += try exchange.forwardResponse(response[start...].prefix(size))
        }
        #expect(output == Self.wire(interim + "A: b\n" + Self.ownFields + "body\n\n"))
        #expect(!exchange.isAwaitingResponse)
    }

    @Test("A response that is not HTTP or has an oversized head is rejected")
    func invalidResponse() throws {
        let long = "HTTP/1.1 200 OK\nA: " + String(repeating: "a", count: ProxyHandshake.inputLimit)
        for response in ["SSH-2.0", "HTTP/1.1\n\n", "HTTP/1.1 101 Switching\n\n", long] {
            var exchange = try Self.exchange(Self.get)
            #expect(throws: HTTPRejection.self) {
                try exchange.forwardResponse(Self.wire(response))
            }
        }
    }
}
