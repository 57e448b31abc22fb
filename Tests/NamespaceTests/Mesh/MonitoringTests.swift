import Foundation
import Testing

extension MeshTests {
    @Suite("Monitoring")
    struct MonitoringTests {
        @Test("promtool accepts the example configuration, the alerts and the dashboard's queries")
        func monitoringExamples() async throws {
            try await withMesh { mesh in
                let promtool = Promtool(lab: mesh.lab)
                try await promtool.run(
                    "check config --syntax-only \(Promtool.examples)/prometheus.yml")
                try await promtool.run("test rules \(Promtool.examples)/alerts-test.yml")
                let dashboard = try JSONDecoder().decode(
                    Dashboard.self,
                    from: Data(
                        contentsOf: URL(filePath: "\(Promtool.examples)/grafana-dashboard.json")))
                let rules = dashboard.panels.flatMap(\.targets).enumerated().map { index, target in
                    let query = target.expr.replacing("$__rate_interval", with: "5m")
                    return "  - {record: query\(index), expr: '\(query)'}\n"
                }
                #expect(!rules.isEmpty)
                let file = "groups:\n- name: dashboard\n  rules:\n" + rules.joined()
                try await promtool.run("check rules \(try mesh.lab.file("queries.yml", file))")
            }
        }

        @Test("The commands and a read-only scrape follow a peer that joins and leaves")
        func monitoringFollowsAPeer() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                let (anna, bert) = (machines[0], machines[1])
                _ = try await anna.up()
                let waited = try await anna.ask(["wait-for", "machine:bert", "--timeout", "2"])
                #expect(waited.status == 1)
                #expect(waited.output.contains("waiting for machine:bert: no machine with that"))

                let process = try await bert.up()
                try await anna.waitForPeer(bert, "alive")
                try await eventually("doctor summarizes the path") {
                    try await anna.ask(["doctor", "--verbose"]).output.contains(
                        "1 peer is connected directly")
                }
                try await eventually("status shows bert's round trip with its age") {
                    try await anna.ask(["status"]).output.contains(
                        /bert +[\d.]+ +alive +direct +[\d.]+ ms \(\d+ s ago\)/)
                }
                let added = try await anna.ask([
                    "guest", "add", "phone", "--endpoint", "192.0.2.1", "--json",
                ])
                let guest = try JSONDecoder().decode(AddedGuest.self, from: Data(added.output.utf8))
                #expect(guest.guest.name == "phone" && guest.configuration.contains("PrivateKey"))

                process.send(SIGTERM)
                try await anna.waitForPeer(bert, "left")
                let gone = try await anna.peer("bert")
                #expect(gone.path == nil && gone.endpoint == nil)
                #expect(try await anna.ask(["peers"]).output.contains(/left +- +seen \d+ s ago/))
                try await process.end(within: waitLimit)

                // A scraper on another member.
                let token = String(repeating: "5a", count: 32)
                try "\(token)\n".write(
                    toFile: "\(bert.state)/api-token-read-only", atomically: true, encoding: .utf8)
                let address = "\(try #require(gone.ipv4)):8080"
                let second = try bert.start(["--api", address])
                let curl = ["curl", "-s", "-H", "Authorization: Bearer \(token)"]
                var metrics = ""
                try await eventually("anna scrapes bert\n\(second.output)") {
                    metrics = try await anna.host.attempt(
                        curl + ["-m", "2", "http://\(address)/metrics"]
                    )
                    .output
                    return metrics.contains(#"edgevpn_peer_rtt_seconds{peer="anna"}"#)
                }
                try await Promtool(lab: mesh.lab).expect([], from: metrics)
                let change = try await anna.host.attempt(
                    curl + ["-X", "DELETE", "http://\(address)/v1/guests/phone"])
                #expect(change.output.contains("read-only access"), "\(change.output)")
            }
        }
    }
}

private struct Dashboard: Decodable {
    struct Panel: Decodable { var targets: [Target] }
    struct Target: Decodable { var expr: String }
    var panels: [Panel]
}

private struct AddedGuest: Decodable {
    struct Guest: Decodable { var name: String }
    var guest: Guest
    var configuration: String
}
