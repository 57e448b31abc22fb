import Glibc
import Testing

extension MeshTests {
    @Suite("The verdict of doctor")
    struct VerdictTests {
        @Test("A node waits for its first peer, is healthy with one, and reports lost traffic")
        func verdictFollowsEvidence() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert", "carl"])
                let (anna, bert, carl) = (machines[0], machines[1], machines[2])
                _ = try await anna.up(["--dns", "off"])
                let alone = try await anna.ask(["doctor"])
                #expect(alone.output.hasPrefix("anna is waiting for other machines:"))
                #expect(alone.status == 0)

                _ = try await bert.up(["--dns", "off"])
                let process = try await carl.up(["--dns", "off"])
                for peer in [bert, carl] { try await anna.waitForPeer(peer, "alive") }
                let address = try #require(try await carl.status().node.ipv4)
                process.send(SIGTERM)
                try await anna.waitForPeer(carl, "left")
                let idle = try await anna.ask(["doctor"]).output
                #expect(idle.hasPrefix("anna is healthy") && !idle.contains("ok "), "\(idle)")

                try await eventually("doctor reports the packets to the stopped machine") {
                    _ = try await anna.host.pings(address)
                    let report = try await anna.ask(["doctor"])
                    return report.status == 1 && report.output.contains("start or reconnect carl")
                }
            }
        }
    }
}
