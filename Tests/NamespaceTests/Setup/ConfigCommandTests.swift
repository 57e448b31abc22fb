import Foundation
import Prerequisites
import Testing

@Suite("set, reload and config", .needsLab)
struct ConfigCommandTests {
    @Test("An operator changes a running node, and a group reads but cannot change it")
    func operatorAndReader() async throws {
        try await withLab { lab in
            let host = try await lab.host("a")
            let program = "\(lab.directory)/program"
            #expect(chmod(lab.directory, 0o711) == 0)
            try await host.run(["install", "-m", "755", try Lab.binary(), program])
            let created = try await host.run([program, "token", "new", "--nodes", "1"])
            let token = try #require(created.split(separator: "\n").first { $0.hasPrefix("evpn1") })
            let api = "unix:\(lab.directory)/run/api"
            let file = try lab.file(
                "node.yaml",
                """
                token: \(token)
                state-dir: \(lab.directory)/state
                api: \(api)
                api-socket-group: 65534
                interface: none
                hostname: alpha
                dht: off
                """)
            try await host.run(["mkdir", "\(lab.directory)/node.d"])
            defer {
                for name in ["state", "run", "node.d"] {
                    try? FileManager.default.removeItem(atPath: "\(lab.directory)/\(name)")
                }
            }
            func ask(
                _ words: String, group: String? = nil
            ) async throws -> (status: Int32, output: String) {
                let user = group.map {
                    ["setpriv", "--reuid", "65534", "--regid", $0, "--clear-groups"]
                }
                return try await host.attempt(
                    (user ?? []) + [program] + words.split(separator: " ").map(String.init)
                        + ["--api", api])
            }
            func waitForStatus(_ text: String) async throws {
                try await eventually("status shows \(text)") {
                    try await ask("status --verbose").output.contains(text)
                }
            }

            try await host.run([program, "set", "--listen", "7001", "--config", file])
            var daemon = try host.start([program, "up", "--config", file])
            try await waitForStatus("7001")
            let changed = try await ask("set --hostname web --listen 7002")
            #expect(changed.output.contains("applied: hostname\nrestart the node to apply: listen"))
            try await waitForStatus("hostname  web")
            #expect(try await ask("set --cluster exec:/bin/true").status == 2)
            let startOnly = try await ask("set --ephemeral --log-level debug")
            #expect(startOnly.status == 2 && startOnly.output.contains("only at the start"))

            _ = try lab.file("node.d/a.yaml", "log-level: debug\nrelay: \(token)\n")
            #expect(try await host.attempt([program, "config", "check", file]).status == 2)
            let rejected = try await ask("reload")
            #expect(rejected.status == 2 && rejected.output.contains("a.yaml:2"))

            for command in ["status", "config show", "config show --json"] {
                let read = try await ask(command, group: "65534")
                #expect(read.status == 0 && read.output.contains("reload failed"), "\(read.output)")
                #expect(!read.output.contains(token.prefix(20)))
            }
            for command in ["set --hostname other", "unset --all", "reload"] {
                #expect(try await ask(command, group: "65534").status == 3)
            }
            #expect(try await ask("status", group: "65533").status == 1)

            _ = try lab.file("node.d/a.yaml", "log-level: debug\n")
            daemon.send(SIGHUP)
            try await daemon.waitForOutput("reloaded the configuration")
            #expect(try await !ask("status").output.contains("reload failed"))
            daemon.send(SIGTERM)
            #expect(try await daemon.end(within: waitLimit) == 0)

            daemon = try host.start([program, "up", "--config", file])
            try await waitForStatus("7002")
            try await waitForStatus("hostname  web")
            #expect(daemon.output.contains("overrides \(file):6"))
            #expect(!daemon.output.contains(token.prefix(20)))
        }
    }
}
