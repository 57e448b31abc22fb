import ClusterHost
import ClusterModel
import Glibc
import MeshBase
import NetAddress
import Prerequisites
import Testing

@Suite("Kubernetes client", .needs("python3")) struct KubernetesClientTests {
    private let scratch = ScratchDirectory()
    private var kubeconfig: String { scratch.path + "/kubeconfig" }

    private func readinessFailure(interrupt: Int32 = -1) -> String {
        do {
            try KubernetesClient(kubeconfig: kubeconfig, interrupt: interrupt).checkReadiness()
            return "none"
        } catch {
            return error.description
        }
    }

    @Test("No request reaches a server with another CA or another name")
    func verification() {
        let api = FakeAPI(in: scratch.path)
        api.writeKubeconfig(kubeconfig, trusting: FakeAPI(in: scratch.path + "/other"))
        #expect(readinessFailure().contains("TLS failed"))
        api.writeKubeconfig(kubeconfig)
        run(["/bin/sed", "-i", "s/^    server:/    tls-server-name: other\\n&/", kubeconfig])
        #expect(readinessFailure().contains("mismatch"))
        #expect(!api.requests.contains("GET"))
        api.writeKubeconfig(kubeconfig, host: "127.0.0.1")
        #expect(readinessFailure() == "none")
        #expect(api.requests.contains("GET /readyz"))
    }

    @Test("A failed, truncated or malformed response, and a damaged kubeconfig, give their cause")
    func failures() {
        let api = FakeAPI(in: scratch.path)
        api.writeKubeconfig(kubeconfig)
        let checks = "[+]ping ok\n[-]etcd failed: reason withheld\n[-]a\u{1B}b failed\n"
        for (response, cause) in [
            (
                "HTTP/1.1 500 -\r\nContent-Length: \(checks.utf8.count)\r\n\r\n" + checks,
                "waiting for etcd, a b"
            ),
            ("HTTP/1.1 302 -\r\nLocation: /\r\nContent-Length: 0\r\n\r\n", "HTTP status 302"),
            ("HTTP/1.1 200 -\r\nContent-Length: 9\r\n\r\nok", "the server closed the connection"),
            ("SSH-2.0\r\n", "malformed HTTP message"),
        ] {
            write(scratch.path + "/raw", response)
            #expect(readinessFailure().hasSuffix(cause))
        }
        run(["/bin/sed", "-i", "s/key-data: .*/key-data: AAAA/", kubeconfig])
        #expect(readinessFailure().hasSuffix("its key is not valid"))
        api.writeKubeconfig(kubeconfig, host: "api.invalid")
        #expect(readinessFailure().contains("must have the form"))
        write(kubeconfig, "users: [secret")
        #expect(readinessFailure().hasSuffix("is not a kubeconfig"))
    }

    @Test("A Node from a backup gets the address of the machine that inherits it")
    func inheritedNodeAddress() throws {
        let api = FakeAPI(in: scratch.path)
        api.writeKubeconfig(kubeconfig)
        try KubernetesClient(kubeconfig: kubeconfig, interrupt: -1)
            .takeOverNode("db-111111", for: "db-222222", at: .v4(0x0A01_0007))
        let patch = api.requests.split(separator: "\n")
            .first { $0.hasPrefix("PATCH /api/v1/nodes/db-111111/status ") }
        #expect(patch?.contains(#""address":"10.1.0.7""#) == true, "\(api.requests)")
    }

    @Test("Reads share a connection, and a new one replaces it when the server has closed it")
    func reuse() {
        let api = FakeAPI(in: scratch.path)
        api.writeKubeconfig(kubeconfig)
        write(scratch.path + "/keep-alive", "")
        // Tests that run at the same time can evict the connection.
        for _ in 0..<20 { #expect(readinessFailure() == "none") }
        let opened = run(["/bin/cat", scratch.path + "/connections"]).output.count(
            where: \.isNewline)
        #expect(opened < 10)
        unlink(scratch.path + "/keep-alive")
        for _ in 0..<3 { #expect(readinessFailure() == "none") }
    }

    @Test("An interrupt aborts a request")
    func interrupt() {
        let api = FakeAPI(in: scratch.path)
        api.writeKubeconfig(kubeconfig)
        let readable = open("/dev/null", O_RDONLY | O_CLOEXEC)
        defer { close(readable) }
        #expect(readinessFailure(interrupt: readable).hasSuffix("interrupted"))
        #expect(!api.requests.contains("GET"))
    }
}

@Suite("gRPC encoding") struct GRPCTests {
    private func frame(_ type: UInt8, flags: UInt8 = 0, _ payload: [UInt8]) -> [UInt8] {
        [0, 0, UInt8(payload.count), type, flags, 0, 0, 0, type == 4 || type == 6 ? 0 : 1] + payload
    }

    private func field(_ name: String, _ value: String) -> [UInt8] {
        [0x40] + [name, value].flatMap { [UInt8($0.utf8.count)] + $0.utf8 }
    }

    /// The server's settings, and the headers of a response with status 200.
    private var start: [UInt8] { frame(4, []) + frame(1, flags: 4, [0x88]) }

    /// Has a ping, an unknown frame, a padded and split message, and split trailers.
    private var response: [UInt8] {
        let trailers = field("grpc-status", "0")
        let frames: [[UInt8]] = [
            start, frame(6, Array(1...8)), frame(99, [1]),
            frame(0, flags: 8, [1, 0, 0, 0, 0, 2, 8, 0]), frame(0, [7]),
            frame(1, flags: 1, Array(trailers.prefix(4))),
            frame(9, flags: 4, Array(trailers.dropFirst(4))),
        ]
        return Array(frames.joined())
    }

    private func session(isStream: Bool = false) throws -> GRPCSession {
        let session = try GRPCSession()
        try session.begin(path: "/a", authority: "b", message: [5], isStream: isStream)
        #expect(session.takeOutput().suffix(15) == frame(0, flags: 1, [0, 0, 0, 0, 1, 5])[...])
        return session
    }

    private func outcome(of bytes: [UInt8]) throws -> GRPCSession.Outcome? {
        try session().receive(bytes)
    }

    @Test("A response may arrive in small pieces, and settings and pings are acknowledged")
    func fragments() throws {
        let session = try session()
        // libnghttp2 takes a CONTINUATION header in nine pieces for a flood of such frames.
        let outcomes = try stride(from: 0, to: response.count, by: 2).compactMap {
            try session.receive(Array(response.dropFirst($0).prefix(2)))
        }
        #expect(outcomes == [.response([8, 7])])
        #expect(session.takeOutput() == frame(4, flags: 1, []) + frame(6, flags: 1, Array(1...8)))
    }

    @Test("A later call ignores the previous stream, and completes while the server shuts down")
    func laterCall() throws {
        let session = try session()
        _ = try session.receive(response)
        #expect(session.isOpen)
        try session.begin(path: "/a", authority: "b", message: [])
        var trailers = frame(
            1, flags: 5, [0x88] + field("grpc-status", "14") + field("grpc-message", "no"))
        trailers[8] = 3
        let goAway: [UInt8] = [0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0]
        let outcome = try session.receive(frame(3, [0, 0, 0, 0]) + goAway + trailers)
        #expect(outcome == .failure("no") && !session.isOpen)
    }

    @Test("Only a stream may exceed the response limit", arguments: [false, true])
    func stream(isStream: Bool) throws {
        let session = try session(isStream: isStream)
        let message = [UInt8](repeating: 7, count: 0x3F00)
        let data: [UInt8] = [0, 0x3F, 5, 0, 0, 0, 0, 0, 1] + [0, 0, 0, 0x3F, 0] + message
        _ = try session.receive(start)
        var count = 0
        while count < 1_100, case .success(nil) = Result(catching: { try session.receive(data) }) {
            if isStream { try #require(session.takeMessages() == [message]) }
            count += 1
        }
        #expect(count > 1_000 && (count == 1_100) == isStream)
    }

    @Test("A call succeeds only with status 0 and a complete message")
    func failures() throws {
        let error = field("grpc-status", "14") + field("grpc-message", "no\tleader")
        #expect(try outcome(of: start + frame(1, flags: 5, error)) == .failure("no leader"))
        let malformed: [[UInt8]] = [
            frame(4, []) + frame(1, flags: 5, [0x8D]),
            start + frame(1, flags: 5, field("grpc-status", "0")),
            start + frame(3, [0, 0, 0, 8]), start + frame(0, flags: 8, [9]),
            Array("HTTP/1.1 400 Bad".utf8),
        ]
        for bytes in malformed { #expect(throws: HostFailure.self) { try outcome(of: bytes) } }
    }

    @Test("A message survives encoding, and no damaged input traps a decoder")
    func damage() {
        let message: ProtobufMessage = [
            1: .integer(.max), 2: .text("a"), 2: .text(""), 300: .integer(0),
        ]
        #expect(ProtobufMessage(decoding: message.encoded) == message)
        for original in [message.encoded, response] {
            for index in original.indices {
                for byte: UInt8 in [0, 0x0A, 0x7F, 0x80, 0xFF] {
                    var bytes = original
                    bytes[index] = byte
                    _ = ProtobufMessage(decoding: bytes)
                    _ = try? outcome(of: bytes)
                }
            }
        }
    }
}
