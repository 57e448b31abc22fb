import EdgeVPN
import Foundation
import MeshBase
import MeshNode
import Testing

private func newToken(seed: UInt64 = 1) throws -> String {
    var request = TokenRequest()
    request.dht = .off
    var random = SeededGenerator(seed: seed)
    return try NetworkToken.make(request, random: &random).token.text
}

/// Nodes without discovery and without peers, which send nothing. Tests/NamespaceTests has the
/// connections to a real member.
@Suite("The EdgeVPN library", .serialized) struct EdgeVPNTests {
    private static func options(in directory: String, mesh: UInt64 = 1) throws -> Mesh.Options {
        var options = Mesh.Options(
            token: try newToken(seed: mesh), stateDirectory: "\(directory)/state")
        options.usesDiscovery = false
        return options
    }

    private func withDirectory(_ body: (String) async throws -> Void) async throws {
        let directory = FileManager.default.temporaryDirectory.appending(path: "\(UUID())")
        try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
        defer { try? FileManager.default.removeItem(at: directory) }
        try await body(directory.path)
    }

    private func failure(_ body: () async throws -> Any) async -> MeshError? {
        await #expect(throws: MeshError.self) { _ = try await body() }
    }

    @Test("Invalid options are reported without the token, and create no state")
    func invalidOptions() async throws {
        try await withDirectory { directory in
            let token = String(try newToken().dropLast(3))
            var truncated = Mesh.Options(token: token, stateDirectory: "\(directory)/state")
            truncated.usesDiscovery = false
            var (name, peer, path) = (
                try Self.options(in: directory), try Self.options(in: directory),
                try Self.options(in: directory)
            )
            name.hostname = "not a label"
            peer.peers = ["no port"]
            path.stateDirectory = ""
            for options in [truncated, name, peer, path] {
                let error = try #require(await failure { try await Mesh.join(options) })
                #expect(error.code == .invalidArgument, "\(error)")
                #expect(!error.fix.isEmpty && !error.description.contains("--"), "\(error)")
                #expect(!"\(error) \(truncated)".contains(token.suffix(20)))
            }
            #expect(try FileManager.default.contentsOfDirectory(atPath: directory) == [])
        }
    }

    @Test("A node rejects hosts outside the mesh, stops, and starts again in the same process")
    func lifecycle() async throws {
        try await withDirectory { directory in
            let options = try Self.options(in: directory)
            let handlers = try Self.signalHandlers()
            for _ in 0..<3 {
                let mesh = try await Mesh.join(options)
                #expect(try await mesh.members() == [])
                #expect(try Self.signalHandlers() == handlers)
                #expect(await failure { try await Mesh.join(options) }?.code == .cannotStart)
                for host in ["anna", "example.invalid", "127.0.0.1", ""] {
                    let error = await failure { try await mesh.connect(to: host, port: 80) }
                    #expect(error?.code == .unknownHost, "\(host)")
                }
                let late = await failure {
                    try await mesh.waitForMember(named: "a", timeout: .zero)
                }
                #expect(late?.code == .timedOut)
                let waiting = Task { try await mesh.waitForMember(named: "a") }
                waiting.cancel()
                #expect(await failure { try await waiting.value }?.code == .cancelled)

                await mesh.stop()
                #expect(await failure { try await mesh.members() }?.code == .stopped)
                #expect(
                    await failure { try await mesh.connect(to: "a", port: 1) }?.code == .stopped)
            }
            let other = await failure {
                try await Mesh.join(try Self.options(in: directory, mesh: 2))
            }
            #expect(other?.cause.contains("different mesh") == true)
            #expect(other?.fix.contains("Options.stateDirectory") == true)
        }
    }

    /// The addresses of the handlers that the daemon replaces.
    private static func signalHandlers() throws -> [Int] {
        try [SIGTERM, SIGINT, SIGHUP, SIGSEGV, SIGABRT].map { number in
            var action = sigaction()
            try #require(sigaction(number, nil, &action) == 0)
            return withUnsafeBytes(of: action) { $0.load(as: Int.self) }
        }
    }
}
