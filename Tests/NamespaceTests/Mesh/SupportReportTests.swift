import Foundation
import Testing

extension MeshTests {
    @Suite("Logs, edgevpn's API paths and the support report")
    struct SupportTests {
        /// Runs a command with standard error in the file `$0`, which it takes for the journal.
        private static let underJournal: [String] = [
            "sh", "-c", #"exec 2>>"$0"; JOURNAL_STREAM=$(stat -c %d:%i "$0") exec "$@""#,
        ]

        private static let datastoreSettings: [String] = [
            "K3S_TOKEN=plain-join-word", "AWS_SECRET_ACCESS_KEY=plain-storage-word",
            "K3S_DATASTORE_ENDPOINT=postgres://k3s:plain-database-word@db/k3s",
            "HTTPS_PROXY=http://user:plain-proxy-word@proxy:3128",
        ]

        @Test("Two nodes log with priorities, serve edgevpn's paths and report without secrets")
        func nodesLogAndReportWithoutSecrets() async throws {
            try await withMesh { mesh in
                let token = try await MeshLab.newToken(
                    mesh.lab,
                    policy: ["--no-bootstrap", "--admin-key", "\(mesh.lab.directory)/admin.key"])
                let anna = try await mesh.machine("anna", token: token)
                let bert = try await mesh.machine("bert", token: token)
                _ = try await mesh.connect([anna, bert])
                let journal = try mesh.lab.file("journal", "")
                let logged = { Lab.contents(of: journal) ?? "" }
                let k3s = "\(anna.state)-k3s"
                defer { try? FileManager.default.removeItem(atPath: k3s) }
                let options = ["--log-format", "json", "--api-socket-mode", "0666"]
                let start = Self.underJournal + [journal] + (try anna.upCommand) + options

                #expect(try await anna.host.attempt(start + ["--relay", "maybe"]).status == 2)
                #expect(logged().hasPrefix(#"<3>{"level":"#) && logged().contains("--relay"))
                let process = try anna.host.start(start)
                try await anna.answers(process)
                let peer = try await bert.up()
                try await anna.reaches(bert)
                try await expectEdgevpnPaths(on: anna, bert)

                let secrets = try await plantSecrets(on: anna, token: token, k3sDirectory: k3s)
                let status = try await anna.status()
                peer.send(SIGKILL)
                try await eventually("the loss is a warning", within: .seconds(60)) {
                    logged().contains(#/<4>.*"level":"warning".*member bert \(\w+\) is dead/#)
                }
                #expect(logged().contains(#/<5>.*member bert \(\w+\) is alive/#))
                for line in logged().split(separator: "\n") {
                    #expect(line.contains(#/^<[2-7]>/#), "\(line)")
                    _ = try JSONDecoder().decode(
                        [String: String].self, from: Data(line.utf8.dropFirst(3)))
                }

                let running = try await report(on: anna, [])
                let masked = try await report(on: anna, ["--mask"])
                let identifying = ["anna", "bert", "phone", status.node.ipv4, status.node.ipv6]
                for value in identifying.compactMap({ $0 }) {
                    #expect(running.contains(value) && !masked.contains(value), "\(value)")
                }
                for part in ["warning: member bert", "log-format", "dev edgevpn0", "lookup main"] {
                    #expect(running.contains(part), "\(part) is missing from \(running)")
                }
                #expect(try await anna.ask(["report", "-o", journal]).status == 1)
                process.send(SIGTERM)
                try await process.end(within: waitLimit)
                let files = try mesh.lab.file(
                    "config.yaml",
                    "k3s-config-dir: \(k3s)\ntoken: \(token)\npeer: http://a:plain-proxy-word@b\n"
                )
                let stopped = try await report(
                    on: anna, ["--state-dir", anna.state, "--config", files])
                #expect(stopped.contains("node: not responding") && stopped.contains("lookup main"))
                for text in [running, masked, stopped] {
                    #expect(text.contains(#"end of the planted secrets\u{1B}"#))
                    for secret in secrets.flatMap(Self.spellings) {
                        #expect(!text.contains(secret.suffix(18).prefix(14)), "\(secret)")
                    }
                }
            }
        }

        private func expectEdgevpnPaths(on anna: MeshMachine, _ bert: MeshMachine) async throws {
            func request(
                _ machine: MeshMachine, _ method: String, _ path: String, isReader: Bool = false
            ) async throws -> String {
                let user = isReader ? ["setpriv", "--reuid", "65534", "--clear-groups"] : []
                return try await machine.host.run(
                    user + [
                        "curl", "-qs", "-w", " %{http_code}", "-X", method, "--unix-socket",
                        String(machine.api.dropFirst("unix:".count)), "http://localhost\(path)",
                    ])
            }
            #expect(try await request(bert, "PUT", "/api/ledger/app/leader/bert").hasSuffix(" 200"))
            try await eventually("anna has the value") {
                try await request(anna, "GET", "/api/ledger/app/leader") == #""\"bert\"" 200"#
            }
            for (method, path) in [("PUT", "/leader/anna"), ("DELETE", "/leader"), ("DELETE", "")] {
                let answer = try await request(anna, method, "/api/ledger/app\(path)")
                #expect(answer.contains("belongs to bert") && answer.hasSuffix(" 409"))
            }
            #expect(chmod(anna.directory, 0o711) == 0)
            let address = try #require(try await bert.status().node.ipv4)
            #expect(
                try await request(anna, "GET", "/api/machines", isReader: true).contains(
                    #"{"Address":"\#(address)","Arch":"","Connected":true,"Hostname":"bert","#
                        + #""OS":"linux","OnChain":true,"Online":true,"PeerID":"#))
            for (method, path) in [("PUT", "/api/ledger/app/a/b"), ("POST", "/v1/logs")] {
                #expect(try await request(anna, method, path, isReader: true).hasSuffix(" 403"))
                #expect(try await request(anna, method, path).hasSuffix(" 200"))
            }
        }

        /// Creates every kind of secret, and writes each to the datastore's log in every encoding.
        private func plantSecrets(
            on machine: MeshMachine, token: String, k3sDirectory: String
        ) async throws -> [Data] {
            let program = try Lab.binary()
            let (adminKey, guest) = ("\(machine.directory)/admin.key", "\(machine.directory)/guest")
            let edgevpnToken = try await machine.host.run([program, "-g", "-b"])
            let invitation = try await machine.ask([
                "invite", "--token-file", machine.tokenPath, "--admin-key", adminKey,
            ])
            #expect(try await machine.ask(["guest", "add", "phone", "--file", guest]).status == 0)
            func find(_ pattern: String, in text: String?) throws -> String {
                let match = try #require(try text?.firstMatch(of: Regex(pattern)), "\(pattern)")
                return String(try #require(match.output.last?.substring))
            }
            // Only a node with a TCP address creates this file.
            try (0..<64).map { _ in String(machine.host.lab.randomNumber(in: 0...15), radix: 16) }
                .joined()
                .write(toFile: "\(machine.state)/api-token", atomically: true, encoding: .utf8)
            let hash = String(repeating: "5f3a", count: 16)
            let texts = [
                token, try find(#"evpn1\S+"#, in: invitation.output),
                try find(#"b3RwO\S+"#, in: edgevpnToken),
                try find(#"\S+"#, in: Lab.contents(of: adminKey)),
                try find(#"PrivateKey = (\S+)"#, in: Lab.contents(of: guest)),
                try find(#"\w+"#, in: Lab.contents(of: "\(machine.state)/api-token")),
                "K10\(hash)::server:plain-join-word",
                "plain-database-word", "plain-storage-word", "plain-proxy-word",
            ]
            let identity = try #require(
                FileManager.default.contents(atPath: "\(machine.state)/identity"))
            let secrets = texts.map { Data($0.utf8) } + [identity[52..<84], identity[84..<116]]
            try await machine.host.run(["mkdir", "-p", k3sDirectory, "\(machine.state)/cluster"])
            try Self.datastoreSettings.joined(separator: "\n").write(
                toFile: "\(k3sDirectory)/k3s.env", atomically: true, encoding: .utf8)
            // These appear in no file, so only their context or their form gives them away.
            let unlisted = [
                ("--datastore-endpoint=mysql://k3s:", "only-in-argument", "@tcp(db)/k3s"),
                ("ETCD_ROOT_PASSWORD=", "only-in-variable", ""), ("code ", "0000-0000", ""),
                ("using ", "q7x2ab.m4n8p2r6t0v4x8z2", ""),
            ]
            let lines =
                secrets.flatMap(Self.spellings).map { "got \($0)" } + unlisted.map { $0 + $1 + $2 }
            try (lines + ["end of the planted secrets\u{1B}\n"]).joined(separator: "\n")
                .write(
                    toFile: "\(machine.state)/cluster/k3s.log", atomically: true, encoding: .utf8)
            return secrets + unlisted.map { Data($0.1.utf8) }
        }

        private static func spellings(of secret: Data) -> [String] {
            let hex = secret.map { String(0x100 + Int($0), radix: 16).dropFirst() }.joined()
            let base64 = secret.base64EncodedString()
            let urlSafe = base64.replacing("+", with: "-").replacing("/", with: "_")
            return [String(data: secret, encoding: .utf8), hex, hex.uppercased(), base64, urlSafe]
                .compactMap { $0 }
        }

        private func report(on machine: MeshMachine, _ options: [String]) async throws -> String {
            let path = "\(machine.directory)/report-\(options.count)"
            // With --config, the command finds these settings in a file.
            let variables = options.contains("--config") ? [] : Self.datastoreSettings
            let command = [try Lab.binary(), "report", "--api", machine.api, "--output", path]
            let answer = try await machine.host.attempt(["env"] + variables + command + options)
            #expect(answer.status == 0, "\(answer.output)")
            #expect(try await machine.host.run(["stat", "-c", "%a", path]).hasPrefix("600"))
            return try #require(Lab.contents(of: path))
        }
    }
}
