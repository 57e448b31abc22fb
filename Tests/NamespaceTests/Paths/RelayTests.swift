// Members that relay for others:
//
//     anna --- router of some kind ---+        +--- rosa, public
//                                     +- core -+
//     bert --- router of some kind ---+        +--- sven, public

import Foundation
import LinuxIO
import NetAddress
import Testing

extension MeshTests {
    @Suite("Relays")
    struct RelayTests {
        @Test("No packet is lost when a path switches from relayed to direct")
        func packetsSurviveTheChangeFromRelayToDirect() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(.portRestricted, .portRestricted)
                let target = try #require(try await trio.bert.status().node.ipv4)
                // With a count, ping would wait only two round trips for the last reply.
                let echoes = try trio.anna.host.start(["ping", "-n", "-i", "0.02", target])
                try await trio.anna.waitForDirectPath(to: "bert")
                try await trio.bert.waitForDirectPath(to: "anna")
                var numbers: [Int] = []
                try await eventually("200 requests are sent and the last is answered") {
                    numbers = echoes.output.matches(of: /bytes from \S+ icmp_seq=(\d+)\s/)
                        .compactMap { Int($0.1) }
                    return numbers.contains { $0 >= 200 }
                }
                echoes.send(SIGKILL)
                // Earlier pings were queued for the session and may have overflowed the queue.
                let first = try #require(numbers.first)
                let lost = Set(first...(numbers.max() ?? first)).subtracting(numbers)
                #expect(first <= 200, "no early request was answered")
                #expect(lost.isEmpty, "lost: \(lost.sorted()) \(echoes.output.suffix(300))")
            }
        }

        @Test("Traffic fails over when a relay stops responding")
        func unresponsiveRelayFailsOver() async throws {
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let sven = try await nat.site(7, .open, name: "sven")
                _ = try await sven.machine.up(["--no-mdns", "--listen", "7001"])
                let trio = try await mesh.startNATTrio(
                    .symmetricRandom, .symmetricRandom, in: nat,
                    publicNodeOptions: ["--peer", "45.18.7.2:7001"])
                for machine in [trio.anna, trio.bert] {
                    try await machine.waitForDirectPath(to: "sven")
                    try await machine.waitForDirectPath(to: "rosa")
                }
                try await trio.anna.reaches(trio.bert)
                let target = try #require(try await trio.bert.status().node.ipv4)
                let echoes = try trio.anna.host.start(["ping", "-n", "-i", "0.2", target])
                try await echoes.waitForOutput("icmp_seq=5 ")
                // Disconnect the active relay. The NATs allow no direct path.
                let relay = try await trio.anna.peer("bert").relay
                let gone = relay == "sven" ? sven.machine : trio.rosa
                #expect(relay == "sven" || relay == "rosa")
                try await gone.host.ip("link set wan\(relay == "sven" ? 7 : 1) down")
                let begin = ContinuousClock.now
                let before = echoes.output.count
                try await eventually("echoes come back", within: .seconds(30)) {
                    echoes.output.dropFirst(before).filter { $0 == "\n" }.count > 5
                }
                report("relay gone, until packets flow again", [ContinuousClock.now - begin])
                try await eventually("the other one carries") {
                    let present = try await trio.anna.peer("bert").relay
                    return present != nil && present != relay
                }
                echoes.send(SIGKILL)
                try await echoes.end(within: waitLimit)
            }
        }

        @Test("A metered node stays reachable through a relay")
        func meteredNode() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(.symmetricRandom, .symmetricRandom)
                try await trio.anna.waitForDirectPath(to: "rosa")
                let result = try await trio.anna.ask(["set", "--metered"])
                try #require(result.status == 0, "\(result.output)")
                #expect(try await trio.anna.ask(["status"]).output.contains("(metered)"))
                try await eventually("anna selects her home relay") {
                    trio.annaProcess.output.contains("the home relay is rosa")
                }
                try await trio.bert.reaches(trio.anna)
                #expect(try await trio.bert.peer("anna").relay == "rosa")
            }
        }

        @Test(
            "A relay enforces its bandwidth limit, and all three machines report it until it is raised"
        )
        func relayEnforcesBandwidthLimit() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(
                    .symmetricRandom, .symmetricRandom, relay: "1M")
                try await trio.anna.reaches(trio.bert)
                let target = try #require(try await trio.bert.status().node.ipv4)
                let before = try await trio.bert.peer("anna").rxBytes ?? 0
                let begin = ContinuousClock.now
                // Send ten times the limit for four seconds.
                try await trio.anna.host.run(["python3", "-c", RelayTests.flood, target])
                let passed = (try await trio.bert.peer("anna").rxBytes ?? 0) - before
                let seconds = (ContinuousClock.now - begin) / .seconds(1)
                // Allow a burst of 64 KiB per packet thread.
                #expect(Double(passed) < 125_000 * seconds + 600_000, "\(seconds) s")
                #expect(passed > 125_000)
                #expect(try await trio.anna.peer("bert").path == "relay")
                for node in [trio.anna, trio.bert, trio.rosa] {
                    try await eventually("doctor reports the limit") {
                        try await node.ask(["doctor", "--verbose"]).output.contains(
                            "set --relay unlimited")
                    }
                }
                #expect(try await trio.rosa.ask(["set", "--relay", "unlimited"]).status == 0)
                try await eventually("doctor no longer reports the limit") {
                    try await !trio.anna.ask(["doctor", "--verbose"]).output.contains(
                        "bandwidth limit")
                }
            }
        }

        private static let flood = """
            import socket, sys, time
            out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            begin = time.time()
            while time.time() - begin < 4:
                for _ in range(10): out.sendto(bytes(1200), (sys.argv[1], 9))
                time.sleep(0.01)
            """

        /// A frame for an unknown channel, or from an address that is not one of its endpoints, is
        /// dropped.
        @Test("Non-members cannot use relay channels")
        func nonMembersCannotUseChannels() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(.symmetricRandom, .symmetricRandom)
                try await trio.anna.reaches(trio.bert)
                let eve = try await trio.nat.site(9, .open, name: "eve")
                let socket = try await eve.machine.host.datagrams()
                let rosa = SocketAddress(ip: .v4(0x2D12_0102), port: 7_001)
                let before = try await trio.bert.peer("rosa").rxBytes ?? 0
                for channel in UInt32(1)...500 {
                    let number = (0..<4).map {
                        UInt8(truncatingIfNeeded: channel &* 8_589_935 >> ($0 * 8))
                    }
                    socket.send(
                        [0xEB, 0x56, 1, 4] + number + [UInt8](repeating: 7, count: 600), to: rosa)
                }
                #expect(try await socket.next(within: .seconds(1)) == nil, "no answer")
                let after = try await trio.bert.peer("rosa").rxBytes ?? 0
                #expect(after - before < 100_000)
                try await trio.anna.reaches(trio.bert)
            }
        }
    }
}
