// Members behind NATs that know one public member, 45.18.1.2:
//
//     anna --- router of some kind ---+
//                                     +--- core --- rosa, public
//     bert --- router of some kind ---+

import Prerequisites
import Foundation
import Testing

extension MeshTests {
    @Suite("Path selection")
    struct PathTests {
        @Test("Nodes behind symmetric NATs connect immediately through a relay")
        func symmetricNATsConnectThroughRelay() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(.symmetricRandom, .symmetricRandom)
                try await trio.anna.reaches(trio.bert)
                #expect(try await trio.anna.path(to: "bert") == "relay")
                try await trio.bert.reaches(trio.anna)
                #expect(try await trio.anna.path(to: "rosa") == "direct")
            }
        }

        @Test("Nodes behind port-restricted NATs get a direct path", arguments: [false, true])
        func portRestrictedNATsBecomeDirect(_ dropsInbound: Bool) async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(
                    .portRestricted, .portRestricted, dropsInbound: dropsInbound)
                try await trio.anna.reaches(trio.bert)
                try await trio.anna.waitForDirectPath(to: "bert")
                try await trio.bert.waitForDirectPath(to: "anna")
                try await trio.anna.reaches(trio.bert)
            }
        }

        /// With 30 ms of delay each way, a probe can reach a router that accepts inbound packets
        /// before the node behind it has sent its own.
        @Test(
            "Distant nodes behind port-restricted NATs get a direct path", arguments: [false, true])
        func portRestrictedNATsFarAwayBecomeDirect(_ dropsInbound: Bool) async throws {
            var times: [Duration] = []
            for _ in 0..<setting("FAR_TRIES", default: 1) {
                try await withMesh { mesh in
                    let trio = try await mesh.startNATTrio(
                        .portRestricted, .portRestricted, dropsInbound: dropsInbound,
                        line: SiteUplink(delay: .milliseconds(30)))
                    let begin = ContinuousClock.now
                    try await trio.anna.reaches(trio.bert)
                    try await trio.anna.waitForDirectPath(to: "bert")
                    try await trio.bert.waitForDirectPath(to: "anna")
                    times.append(ContinuousClock.now - begin)
                    try await trio.anna.reaches(trio.bert)
                }
            }
            report("60 ms apart from the core and back, until direct", times)
        }

        /// Both uplinks silently drop packets over 1,280 bytes. A relay adds its own header.
        @Test(
            "Full-size packets cross low-MTU uplinks, directly and through a relay",
            arguments: [SiteKind.portRestricted, .symmetricRandom])
        func largePacketsCrossLowMTUUplinks(_ kind: SiteKind) async throws {
            try Lab.requireTool("iperf3", package: "iperf3")
            try await withMesh { mesh in
                // After a pause on a busy machine, iperf3 catches up with a burst. Neither the
                // relay's rate limit nor iperf3's own socket may drop it.
                let trio = try await mesh.startNATTrio(
                    kind, kind, line: SiteUplink(mtu: 1_280), relay: "unlimited")
                let buffer = try Self.largestSocketBuffer()
                try await trio.anna.reaches(trio.bert)
                let isDirect = kind == .portRestricted
                if isDirect {
                    try await trio.anna.waitForDirectPath(to: "bert")
                    try await trio.bert.waitForDirectPath(to: "anna")
                }
                let target = try #require(try await trio.bert.status().node.ipv4)
                let here = try #require(try await trio.anna.status().node.ipv4)
                for (machine, other) in [(trio.anna, target), (trio.bert, here)] {
                    try await eventually("1,420 bytes reach \(other)", within: .seconds(60)) {
                        try await machine.host.attempt([
                            "ping", "-n", "-c", "1", "-W", "1", "-M", "do", "-s", "1392", other,
                        ]).status == 0
                    }
                }
                for way in [[], ["-R"], ["-u", "-b", "5M", "-l", "1392", "-w", "\(buffer)"]] {
                    let server = try trio.bert.host.start(["iperf3", "-s", "-1", "--forceflush"])
                    try await server.waitForOutput("Server listening")
                    let text = try await trio.anna.host.run(
                        ["iperf3", "-c", target, "-n", "2M", "--connect-timeout", "20000"] + way,
                        within: .seconds(90))
                    #expect(text.contains("receiver"), "\(text)")
                    // For UDP, iperf3 reports loss as "12/1500 (0.8%)".
                    if way.first == "-u" {
                        let line = text.split(separator: "\n").last { $0.contains("receiver") }
                        let percent = line?.split(separator: "(").last?.prefix { $0 != "%" }
                        let lost = try #require(percent.flatMap { Double($0) }, "\(text)")
                        #expect(lost < 10, "\(text)")
                    }
                    try await server.end(within: waitLimit)
                }
                #expect(try await trio.anna.path(to: "bert") == (isDirect ? "direct" : "relay"))
            }
        }

        private static func largestSocketBuffer() throws -> Int {
            func limit(_ name: String) throws -> Int {
                let text = try String(contentsOfFile: "/proc/sys/net/core/\(name)", encoding: .utf8)
                return try #require(Int(text.dropLast()))
            }
            return min(try limit("rmem_max"), try limit("wmem_max"))
        }

        @Test("Port prediction gets a direct path through a sequential symmetric NAT")
        func portPredictionGivesDirectPath() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(.portRestricted, .symmetricSequential)
                try await trio.anna.reaches(trio.bert)
                try await trio.anna.waitForDirectPath(to: "bert")
                try await trio.bert.waitForDirectPath(to: "anna")
            }
        }

        @Test("A node with --relay off is not used as a relay")
        func disabledRelayIsNotUsed() async throws {
            try await withMesh { mesh in
                let trio = try await mesh.startNATTrio(
                    .symmetricRandom, .symmetricRandom, relay: "off")
                #expect(try await trio.anna.path(to: "rosa") == "direct")
                // Longer than setting up a relay takes.
                try await Task.sleep(for: .seconds(5))
                #expect(try await trio.anna.path(to: "bert") != "relay")
            }
        }
    }
}

/// Two machines behind NATs, and a public one that both know.
struct NATTrio: Sendable {
    let nat: NATLab
    let rosa: MeshMachine
    let anna: MeshMachine
    let bert: MeshMachine
    let sites: [NATSite]
    let annaProcess: LabProcess
}

extension MeshLab {
    /// Starts rosa on a public address, and anna and bert behind their routers with rosa as a peer.
    ///
    /// - Parameters:
    ///   - given: an existing lab to use.
    ///   - line: the uplink of the two sites.
    ///   - publicly: extra options for rosa.
    ///   - told: extra options for the other two.
    ///   - prepare: modifies anna's site before its node starts.
    func startNATTrio(
        _ first: SiteKind, _ second: SiteKind, in given: NATLab? = nil,
        dropsInbound: Bool = false, line: SiteUplink = SiteUplink(), relay: String = "10M",
        publicNodeOptions: [String] = [], told: [String] = [],
        prepare: (NATSite) async throws -> Void = { _ in }
    ) async throws -> NATTrio {
        let nat: NATLab
        if let given { nat = given } else { nat = try await NATLab(self) }
        let middle = try await nat.site(1, .open, name: "rosa")
        let left = try await nat.site(
            2, first, name: "anna", dropsInbound: dropsInbound, line: line)
        let right = try await nat.site(
            3, second, name: "bert", dropsInbound: dropsInbound, line: line)
        _ = try await middle.machine.up(
            ["--no-mdns", "--listen", "7001", "--relay", relay] + publicNodeOptions)
        try await prepare(left)
        var nodes: [LabProcess] = []
        for site in [left, right] {
            nodes.append(
                try site.machine.start(
                    ["--no-mdns", "--peer", "45.18.1.2:7001", "--relay", relay] + told))
        }
        let trio = NATTrio(
            nat: nat, rosa: middle.machine, anna: left.machine, bert: right.machine,
            sites: [middle, left, right], annaProcess: nodes[0])
        for machine in [trio.anna, trio.bert] {
            // A lost handshake is retried after five seconds, and several may be lost.
            try await eventually("\(machine.name) meets rosa", within: .seconds(60)) {
                (try? await machine.state(of: "rosa")) == "alive"
            }
        }
        for (machine, other) in [(trio.anna, "bert"), (trio.bert, "anna")] {
            try await eventually("\(machine.name) knows \(other)") {
                try await machine.status().peers.contains { $0.hostname == other }
            }
        }
        return trio
    }
}

extension MeshMachine {
    /// Returns `direct`, `relay`, or `nil` if there is no path.
    func path(to peer: String) async throws -> String? {
        try await status().peers.first { $0.hostname == peer }?.path
    }

    func peer(_ name: String) async throws -> MeshStatus.Peer {
        try #require(try await status().peers.first { $0.hostname == name })
    }

    func waitForDirectPath(to peer: String, within limit: Duration = .seconds(30)) async throws {
        try await eventually("\(name) reaches \(peer) directly", within: limit) {
            let found = try await status().peers.first { $0.hostname == peer }
            return found?.path == "direct" && found?.via == nil
        }
    }
}
