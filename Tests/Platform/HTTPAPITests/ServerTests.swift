import JSONCoding
import Foundation
import HTTPAPI
import NetAddress
import Prerequisites
import Testing

/// Runs `body` with a temporary directory for a socket.
private func withDirectory(_ body: (String) async throws -> Void) async throws {
    let name =
        "/tmp/api-test-\(ProcessInfo.processInfo.processIdentifier)-\(UUID().uuidString.prefix(8))"
    try FileManager.default.createDirectory(atPath: name, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: name) }
    try await body(name)
}

/// Serves a fake node at `address` while `body` runs.
private func serving(
    _ address: APIAddress, node: FakeNode = FakeNode(),
    _ body: (APIClient) async throws -> Void
) async throws {
    let server = try await APIServer.bind(to: address)
    server.admit(bearer: "secret")
    server.admit(readOnlyBearer: "reader")
    try await withThrowingTaskGroup { tasks in
        tasks.addTask { try await server.run(node.routes) }
        try await body(APIClient(server.address, bearer: "secret"))
        tasks.cancelAll()
        try await tasks.waitForAll()
    }
}

@Suite("API server")
struct ServerTests {
    @Test("A unix socket is created with mode 0600 and removed when the server stops")
    func unixSocket() async throws {
        try await withDirectory { directory in
            let path = "\(directory)/made/by/the/server/api.sock"
            try await serving(.unix(path: path)) { client in
                let mode = try FileManager.default.attributesOfItem(atPath: path)
                #expect(mode[.posixPermissions] as? Int == 0o600)
                let greeting = try await client.ask(Greet())
                #expect(greeting.hostname == "a")
            }
            #expect(!FileManager.default.fileExists(atPath: path))
        }
    }

    @Test("Path arguments preserve special characters and can be omitted")
    func arguments() async throws {
        try await withDirectory { directory in
            try await serving(.unix(path: "\(directory)/api.sock")) { client in
                let strange = Entry(bucket: "files", key: "a key/with ✓ and 100%", value: "hello")
                let other = Entry(bucket: "files", key: "?", value: "")
                for entry in [strange, other] { _ = try await client.ask(Write(entry)) }
                #expect(try await client.ask(List()) == [strange, other])
                #expect(try await client.ask(List("files")) == [strange, other])
                #expect(try await client.ask(List("files", strange.key)) == [strange])
                #expect(try await client.ask(List("file")).isEmpty)
                _ = try await client.ask(
                    Delete(Arguments(path: [strange.bucket, strange.key])))
                #expect(try await client.ask(List()) == [other])
            }
        }
    }

    @Test("An error's kind reaches the client")
    func errorKindReachesClient() async throws {
        try await withDirectory { directory in
            try await serving(.unix(path: "\(directory)/api.sock")) { client in
                for (name, kind) in [
                    ("dangerous", APIError.Kind.refused), ("busy", .unavailable),
                    ("x", .notFound), ("", .invalid),
                ] {
                    let error = await #expect(throws: APIClientError.self) {
                        try await client.ask(Ping(node: name))
                    }
                    guard case .answered(let failure) = error else {
                        Issue.record("\(name): \(String(describing: error))")
                        continue
                    }
                    #expect(failure.kind == kind)
                }
            }
        }
    }

    @Test(
        "An invalid request gets an error status, a message and a fix",
        arguments: [
            ("GET", "/", 404), ("GET", "/v1", 404), ("GET", "/v1/nothing", 404),
            ("POST", "/v1/status", 400), ("GET", "/v1/ping", 400), ("PUT", "/v1/ledger/a", 400),
            ("POST", "/v1/ping", 400), ("PATCH", "/v1/ledger/a/b", 400), ("GET", "/v1/%zz", 400),
            ("GET", "/v1/%ff", 400), ("GET", "/v1/ledger/a/b/c", 404), ("GET", "//", 404),
            ("PUT", "/v1/ledger/a/b", 400), ("GET", "/v1/status?x=1", 200),
        ])
    func invalidRequestGetsErrorAndFix(_ method: String, _ target: String, _ code: Int)
        async throws
    {
        let request = APIRequest(method: method, target: target)
        let response = await FakeNode().routes.respond(to: request)
        #expect(response.status == code)
        if code != 200 {
            let problem = try decodeJSON(ErrorModel.self, from: response.body)
            #expect(!problem.error.isEmpty && !problem.fix.isEmpty)
        }
    }

    @Test(
        "The error for an unsupported method lists the allowed methods",
        arguments: [
            ("/v1/status", "use GET"), ("/v1/ledger/a/b", "use GET, PUT or DELETE"),
        ])
    func methods(_ target: String, _ fix: String) async throws {
        let request = APIRequest(method: "PATCH", target: target)
        let response = await FakeNode().routes.respond(to: request)
        #expect(try decodeJSON(ErrorModel.self, from: response.body).fix == fix)
    }

    @Test("An oversized body is rejected")
    func rejectsOversizedBody() async throws {
        try await withDirectory { directory in
            try await serving(.unix(path: "\(directory)/api.sock")) { client in
                let body = [UInt8](repeating: 0x20, count: APIRoutes.bodyLimit + 1)
                let answer = try? await client.send(
                    APIRequest(method: "PUT", target: "/v1/ledger/a/b", body: body))
                #expect(answer == nil || answer?.status == 400)
                let entries = try await client.ask(List())
                #expect(entries.isEmpty)
            }
        }
    }

    @Test("Binding fails on a live socket and replaces a stale one")
    func bindReplacesOnlyStaleSocket() async throws {
        try await withDirectory { directory in
            let address = APIAddress.unix(path: "\(directory)/api.sock")
            try await serving(address) { client in
                let failure = await #expect(throws: APIListenError.self) {
                    _ = try await APIServer.bind(to: address)
                }
                #expect(failure?.fix.contains("--api") == true)
                let greeting = try await client.ask(Greet())
                #expect(greeting.hostname == "a")
            }
            let stale = try staleSocket(at: "\(directory)/api.sock")
            #expect(stale)
            try await serving(address) { client in
                let greeting = try await client.ask(Greet())
                #expect(greeting.hostname == "a")
            }
        }
    }

    @Test("Binding does not replace a file that is not a socket")
    func bindKeepsNonSocketFile() async throws {
        try await withDirectory { directory in
            let path = "\(directory)/precious"
            try Data("keep me".utf8).write(to: URL(fileURLWithPath: path))
            await #expect(throws: APIListenError.self) {
                _ = try await APIServer.bind(to: .unix(path: path))
            }
            #expect(try String(contentsOfFile: path, encoding: .utf8) == "keep me")
        }
    }

    @Test("A TCP port serves requests, and a bind conflict mentions --api")
    func servesTCPAndReportsBindConflict() async throws {
        let loopback = IPAddress.v4(0x7F00_0001)
        try await serving(.tcp(SocketAddress(ip: loopback, port: 0))) { client in
            let greeting = try await client.ask(Greet())
            #expect(greeting.hostname == "a")
            let failure = await #expect(throws: APIListenError.self) {
                _ = try await APIServer.bind(to: client.address)
            }
            #expect(failure?.fix.contains("--api") == true)
        }
    }

    @Test("The read-only bearer token allows GET, and gets 403 for every other method")
    func readOnlyBearer() async throws {
        try await serving(.tcp(SocketAddress(ip: .v4(0x7F00_0001), port: 0))) { client in
            let reader = APIClient(client.address, bearer: "reader")
            for method in ["GET", "PUT", "POST", "DELETE"] {
                let target = method == "GET" ? "/v1/status" : "/v1/ledger/a/b"
                let answer = try await reader.send(APIRequest(method: method, target: target))
                #expect(answer.status == (method == "GET" ? 200 : 403), "\(method)")
            }
        }
    }

    @Test("A TCP port rejects requests without the correct bearer token")
    func tcpRequiresBearerToken() async throws {
        let loopback = IPAddress.v4(0x7F00_0001)
        try await serving(.tcp(SocketAddress(ip: loopback, port: 0))) { client in
            let greeting = try await client.ask(Greet())
            #expect(greeting.hostname == "a")
            for wrong in [nil, "", "Secret", "secret2", "secre", "secret secret"] {
                let stranger = APIClient(client.address, bearer: wrong)
                let request = APIRequest(method: "GET", target: "/v1/status", body: [])
                let answer = try await stranger.send(request)
                #expect(answer.status == 401, "\(wrong ?? "none")")
                #expect(!String(decoding: answer.body, as: UTF8.self).contains("hostname"))
                #expect(!String(decoding: answer.body, as: UTF8.self).contains("secret"))
            }
        }
    }

    @Test("A TCP port rejects all requests until its token is set")
    func tcpRejectsRequestsUntilTokenIsSet() async throws {
        let loopback = IPAddress.v4(0x7F00_0001)
        let server = try await APIServer.bind(to: .tcp(SocketAddress(ip: loopback, port: 0)))
        try await withThrowingTaskGroup { tasks in
            tasks.addTask { try await server.run(FakeNode().routes) }
            for bearer in [nil, "", "x"] {
                let answer = try await APIClient(server.address, bearer: bearer)
                    .send(APIRequest(method: "GET", target: "/v1/status", body: []))
                #expect(answer.status == 401)
            }
            tasks.cancelAll()
            try await tasks.waitForAll()
        }
    }

    /// An operator may open the socket to other users.
    @Test(
        "Other users of the unix socket have read-only access", .needsRoot,
        .needs("curl", "setpriv"))
    func otherSocketUsersAreReadOnly() async throws {
        try await withDirectory { directory in
            let path = "\(directory)/api.sock"
            try await serving(.unix(path: path)) { client in
                #expect(chmod(directory, 0o755) == 0 && chmod(path, 0o666) == 0)
                let read = try await asNobody(path, ["/v1/status"])
                #expect(read.hasPrefix("200 "), "\(read)")
                for words in [
                    ["-X", "DELETE", "/v1/ledger/users/x"], ["-d", "{}", "/v1/cluster"],
                    ["-X", "DELETE", "/v1/cluster/machines/x"],
                    ["-X", "PUT", "-d", "{\"value\": \"x\"}", "/v1/ledger/users/x"],
                ] {
                    let refused = try await asNobody(path, words)
                    #expect(
                        refused.hasPrefix("403 ") && refused.contains("read-only access"),
                        "\(refused)")
                }
                _ = try await client.ask(Write(Entry(bucket: "users", key: "x", value: "y")))
            }
        }
    }

    /// Sends a request as the user `nobody`. Returns the status and the body.
    private func asNobody(_ path: String, _ words: [String]) async throws -> String {
        let process = Process()
        process.executableURL = URL(fileURLWithPath: "/usr/bin/setpriv")
        process.arguments =
            ["--reuid", "65534", "--clear-groups", "curl", "-s", "--max-time", "20"]
            + ["--unix-socket", path, "-w", "\n%{http_code}"] + words.dropLast()
            + ["http://localhost\(words.last ?? "")"]
        let output = Pipe()
        process.standardOutput = output
        return try await withCheckedThrowingContinuation { continuation in
            process.terminationHandler = { _ in
                let data = output.fileHandleForReading.readDataToEndOfFile()
                let lines = String(decoding: data, as: UTF8.self).split(separator: "\n")
                continuation.resume(
                    returning: ([lines.last ?? ""] + lines.dropLast()).joined(separator: " "))
            }
            do { try process.run() } catch { continuation.resume(throwing: error) }
        }
    }

    @Test("Idle connections neither block a new client nor evict a pending request")
    func idleConnections() async throws {
        let node = FakeNode()
        try await withDirectory { directory in
            let path = "\(directory)/api.sock"
            try await serving(.unix(path: path), node: node) { client in
                async let slow = client.ask(Ping(node: "c"))
                while await node.waitingPings.isEmpty { await Task.yield() }
                var idle: [Int32] = []
                defer { for descriptor in idle { close(descriptor) } }
                for _ in 0..<300 { idle.append(try #require(connected(to: path))) }
                let newcomer = try? await client.ask(Greet()).hostname
                await node.answerPings()
                #expect(newcomer == "a")
                #expect(try await slow.hostname == "c")
            }
        }
    }

    @Test("Garbage after a request affects only that connection")
    func garbageAfterRequest() async throws {
        let node = FakeNode()
        try await withDirectory { directory in
            let path = "\(directory)/api.sock"
            try await serving(.unix(path: path), node: node) { client in
                let body = #"{"node": "c", "timeoutMs": 100}"#
                let request =
                    "POST /v1/ping HTTP/1.1\r\nhost: a\r\ncontent-length: \(body.utf8.count)"
                let second = "GET /v1/status HTTP/1.1\r\nhost: a\r\n\r\n"
                for garbage in ["\0\r\n\r\n", second, "x"] {
                    let descriptor = try #require(connected(to: path))
                    defer { close(descriptor) }
                    let bytes = Array("\(request)\r\n\r\n\(body)\(garbage)".utf8)
                    #expect(write(descriptor, bytes, bytes.count) == bytes.count)
                    let greeting = try await client.ask(Greet())
                    #expect(greeting.hostname == "a")
                    await node.answerPings()
                }
                let greeting = try await client.ask(Greet())
                #expect(greeting.hostname == "a")
            }
        }
    }

    @Test("A client that pipelines requests without reading is disconnected")
    func unreadResponsesDisconnectClient() async throws {
        try await withDirectory { directory in
            let path = "\(directory)/api.sock"
            try await serving(.unix(path: path)) { client in
                let descriptor = try #require(connected(to: path))
                defer { close(descriptor) }
                let request = Array("GET /v1/status HTTP/1.1\r\nhost: a\r\n\r\n".utf8)
                var count = 0
                while count < 20_000 {
                    let flags = Int32(MSG_NOSIGNAL | MSG_DONTWAIT)
                    if send(descriptor, request, request.count, flags) > 0 {
                        count += 1
                    } else if errno == EAGAIN {
                        try await Task.sleep(for: .milliseconds(1))
                    } else {
                        break
                    }
                }
                #expect(count < 20_000)
                let greeting = try await client.ask(Greet())
                #expect(greeting.hostname == "a")
            }
        }
    }

    @Test("The client reports an unreachable socket")
    func clientReportsUnreachableSocket() async throws {
        let client = APIClient(.unix(path: "/tmp/nobody-listens-here.sock"))
        let error = await #expect(throws: APIClientError.self) { try await client.ask(Greet()) }
        #expect(error == .unreachable(client.address))
    }

    /// Creates a stale socket file.
    private func staleSocket(at path: String) throws -> Bool {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        return withName(of: path) { bind(descriptor, $0, $1) == 0 }
    }

    /// Opens an idle connection to the socket at `path`.
    private func connected(to path: String) -> Int32? {
        let descriptor = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0)
        return withName(of: path) { connect(descriptor, $0, $1) == 0 } ? descriptor : nil
    }

    private func withName(
        of path: String, _ body: (UnsafePointer<sockaddr>, socklen_t) -> Bool
    ) -> Bool {
        var name = sockaddr_un()
        name.sun_family = sa_family_t(AF_UNIX)
        withUnsafeMutableBytes(of: &name.sun_path) { $0.copyBytes(from: path.utf8) }
        let size = socklen_t(MemoryLayout<sockaddr_un>.size)
        return withUnsafePointer(to: &name) {
            $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { body($0, size) }
        }
    }
}

@Suite("Origin checks on a TCP port")
struct OriginTests {
    private static let loopback = SocketAddress(ip: .v4(0x7F00_0001), port: 8080)

    @Test(
        "A request is allowed only if Host and Origin match the listen address",
        arguments: [
            (["127.0.0.1:8080"], [], true),
            (["localhost:8080"], [], true),
            (["127.0.0.1:8080"], ["http://127.0.0.1:8080"], true),
            (["127.0.0.1:8080"], ["http://evil.example"], false),
            (["127.0.0.1:8080"], ["null"], false),
            (["evil.example:8080"], [], false),
            (["127.0.0.1:9090"], [], false),
            (["127.0.0.1"], [], false),
            ([], [], false),
            (["127.0.0.1:8080", "127.0.0.1:8080"], [], false),
        ])
    func validatesHostAndOrigin(_ host: [String], _ origin: [String], _ allowed: Bool) {
        let problem = OriginCheck.problem(
            host: host, origin: origin, listening: OriginTests.loopback)
        #expect((problem == nil) == allowed)
    }
}
