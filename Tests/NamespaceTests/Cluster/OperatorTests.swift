import Foundation
import Prerequisites
import Testing

/// Everyday commands on one node without an interface.
@Suite("Everyday CLI use", .needsLab)
struct OperatorTests {
    @Test("Common commands succeed or explain how to fix the error")
    func commonCommandsSucceedOrSuggestFix() async throws {
        try await withLab { lab in
            let host = try await lab.host("a")
            let program = try Lab.binary()
            let token = try await host.run([program, "token", "new", "--nodes", "1"])
            let line = try #require(token.split(separator: "\n").first { $0.hasPrefix("evpn1") })
            // systemd, Docker and Kubernetes create the state directory with this mode.
            let state = "\(lab.directory)/state"
            defer { try? FileManager.default.removeItem(atPath: state) }
            try await host.run(["mkdir", "--mode", "755", state])
            let api = "unix:\(lab.directory)/api"
            let daemon = try host.start([
                program, "up", "--token-file", try lab.file("token", String(line)), "--state-dir",
                state, "--interface", "none", "--hostname", "alpha", "--dht", "off", "--no-mdns",
                "--api", api,
            ])
            func ask(_ words: [String]) async throws -> (status: Int32, output: String) {
                try await host.attempt([program] + words + ["--api", api])
            }
            try await eventually("the node answers\n\(daemon.output)") {
                try await ask(["status"]).status == 0
            }

            let answer = try await ask(["ping", "alpha", "--count", "1"])
            #expect(answer.status == 0, "\(answer.output)")
            let challenge = "-KJ6lT5kz-tro2j4Lhp5q3tpPCCgYhmsJCn2e6_63H4"
            #expect(try await ask(["dns", "add", "_acme-challenge", "TXT", challenge]).status == 0)
            #expect(try await ask(["dns", "list"]).output.contains(challenge))
            #expect(try await ask(["ledger", "put", "app", "word", "-hello"]).status == 0)
            #expect(try await ask(["ledger", "get", "app", "word"]).output.contains("-hello"))

            // Another user can run the binary but cannot open the socket.
            #expect(chmod(lab.directory, 0o711) == 0)
            try await host.run(["install", "-m", "755", program, "\(lab.directory)/program"])
            let told = try await host.attempt([
                "setpriv", "--reuid", "65534", "--clear-groups", "\(lab.directory)/program",
                "status", "--api", api,
            ])
            #expect(told.status == 1 && told.output.contains("use sudo"), "\(told.output)")

            daemon.send(SIGHUP)
            #expect(try await ask(["status"]).status == 0)
            daemon.send(SIGTERM)
            #expect(try await daemon.end(within: waitLimit) == 0)
        }
    }
}
