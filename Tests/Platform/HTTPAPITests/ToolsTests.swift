import Foundation
import HTTPAPI
import NetAddress
import Prerequisites
import Testing

/// Requests from third-party clients, such as monitoring systems and curl.
@Suite("The TCP API with third-party clients", .needs("curl"))
struct ToolsTests {
    /// Returns the status code and curl's output.
    private func curl(_ words: [String]) async throws -> (status: String, text: String) {
        let process = Process()
        process.executableURL = URL(filePath: "/usr/bin/curl")
        process.arguments =
            ["--silent", "--noproxy", "*", "--max-time", "20", "--write-out", "\n%{http_code}"]
            + words
        let output = Pipe()
        process.standardOutput = output
        return try await withCheckedThrowingContinuation { continuation in
            process.terminationHandler = { _ in
                let data = output.fileHandleForReading.readDataToEndOfFile()
                let text = String(decoding: data, as: UTF8.self)
                let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
                continuation.resume(returning: (String(lines.last ?? ""), text))
            }
            do { try process.run() } catch { continuation.resume(throwing: error) }
        }
    }

    @Test("A client with the token can use any Host header and send HEAD requests")
    func tokenAllowsAnyHostAndHEAD() async throws {
        let home = SocketAddress(ip: .v4(0x7F00_0001), port: 0)
        let server = try await APIServer.bind(to: .tcp(home))
        server.admit(bearer: "secret")
        try await withThrowingTaskGroup { tasks in
            tasks.addTask { try await server.run(FakeNode().routes) }
            let page = "http://\(server.address)/v1/status"
            let token = ["--header", "Authorization: Bearer secret"]
            let name = ["--header", "Host: alpha.mesh.internal:9000"]
            #expect(try await curl(token + name + [page]).status == "200")
            #expect(try await curl(name + [page]).status == "403")
            let head = try await curl(token + ["--head", page])
            #expect(head.status == "200")
            #expect(head.text.lowercased().contains("content-length: ") && !head.text.contains("{"))
            tasks.cancelAll()
            try await tasks.waitForAll()
        }
    }
}
