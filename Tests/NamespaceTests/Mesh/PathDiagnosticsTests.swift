// Path diagnostics for two members that stay relayed:
//
//     anna --- symmetric router, random ---+        +--- rosa, public
//                                          +- core -+
//     bert --- port-restricted router -----+        +--- sven, public

import Foundation
import Testing

extension MeshTests {
    @Suite("Path diagnostics")
    struct PathDiagnosticsTests {
        @Test("status, peers and doctor show the path to a peer and the reason for it")
        func commandsShowPathAndReason() async throws {
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let sven = try await nat.site(7, .open, name: "sven")
                _ = try await sven.machine.up(["--no-mdns", "--listen", "7001"])
                let trio = try await mesh.startNATTrio(
                    .symmetricRandom, .portRestricted, in: nat,
                    publicNodeOptions: ["--peer", "45.18.7.2:7001"])
                try await trio.anna.reaches(trio.bert)
                // Classifying a NAT takes two observers.
                try await eventually("both know their NATs", within: .seconds(60)) {
                    let anna = try await trio.anna.status().node.nat
                    let bert = try await trio.bert.status().node.nat
                    return anna == "symmetric" && bert == "endpoint-independent"
                }
                try await eventually("bert's address was tried") {
                    let bert = try await trio.anna.peer("bert")
                    return bert.candidates?.contains { $0.hasPrefix("45.18.3.2:") } == true
                }
                let bert = try await trio.anna.peer("bert")
                #expect(bert.path == "relay" && bert.endpoint == nil)
                #expect(bert.relay == "rosa" || bert.relay == "sven")
                #expect(bert.pathReason == "only working path")
                #expect(try await trio.anna.status().node.observed?.isEmpty == false)

                let doctor = try await trio.anna.ask(["doctor", "--verbose"]).output
                for words in [
                    "the NAT maps each connection to a different port (symmetric)",
                    "`edgevpn-swift set --birthday-punching on`", "bert is relayed through ",
                    "(only working path)",
                    "; no response from ", "45.18.3.2:", "2 peers are connected directly",
                ] {
                    #expect(doctor.contains(words), "\(words) in\n\(doctor)")
                }
                let status = try await trio.anna.ask(["status", "--verbose"]).output
                #expect(status.contains("symmetric") && status.contains("45.18.2.2:"), "\(status)")
                let peers = try await trio.anna.ask(["peers", "--verbose"]).output
                #expect(peers.contains("45.18.1.2:7001"), "\(peers)")
                let line = peers.split(separator: "\n").drop { !$0.contains("bert") }.dropFirst()
                    .first
                #expect(line?.contains("only working path") == true, "\(peers)")
            }
        }

        @Test("peers --watch redraws in place on a terminal and streams JSON to a pipe")
        func peersWatchRedrawsOrStreamsJSON() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                let (anna, bert) = (machines[0], machines[1])
                _ = try await anna.up()
                let process = try await bert.up()
                try await anna.waitForPeer(bert, "alive")
                let command = [try Lab.binary(), "peers", "--watch", "--api", anna.api]
                let terminal = ["python3", "-c", "import pty, sys; pty.spawn(sys.argv[1:])"]
                let screen = try anna.host.start(["env", "NO_COLOR=1"] + terminal + command)
                let list = try anna.host.start(command + ["--json"])
                try await screen.waitForOutput("alive")
                try await list.waitForOutput("\"alive\"")
                process.send(SIGTERM)
                try await process.end(within: waitLimit)
                try await screen.waitForOutput("left")
                try await list.waitForOutput("\"left\"")
                let pictures = screen.output.components(separatedBy: "\u{1B}[H")
                #expect(pictures.count > 2, "\(screen.output)")
                #expect(pictures.last?.contains("alive") == false, "\(screen.output)")
                let rows = pictures.dropFirst().flatMap { $0.components(separatedBy: "\u{1B}[K") }
                #expect(
                    rows.allSatisfy { $0.trimmingCharacters(in: .newlines).count <= 80 },
                    "\(screen.output)")
                for program in [screen, list] {
                    program.send(SIGTERM)
                    try await program.end(within: waitLimit)
                }
                #expect(!list.output.contains("\u{1B}"))
            }
        }
    }
}
