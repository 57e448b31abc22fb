// The network of ExitNodeTests. anna's options change, rita is a remote exit node and subnet router,
// and the router runs a second exit node.

import Foundation
import Testing

extension MeshTests {
    @Suite("Live settings") struct LiveSettingsTests {
        private static let world: [String] = ExitNodeTests.world
        private static let options: [String] = [
            "--peer", "203.0.113.2:7000", "--dns-integration", "auto",
        ]

        /// Each list is one option's values, which the test cycles through.
        private static let cycles: [[String]] = [
            ["set --exit-node rita", "set --exit-node router", "unset exit-node"],
            [
                "set --route 192.168.60.8/29", "set --route fd60::/64 --route 10.9.0.0/24",
                "unset route",
            ],
            ["set --accept-routes 198.51.100.0/24", "unset accept-routes"],
            ["set --dns-upstream 127.0.0.1:5300", "set --dns off", "unset dns dns-upstream"],
            [
                "set --dns-integration off", "set --dns-route corp=127.0.0.1:5300",
                "unset dns-integration dns-route",
            ],
        ]

        private struct Subject {
            let scene: ExitNodeTests.Scene
            let system: ResolverLab

            func change(_ command: String) async throws {
                let result = try await scene.anna.ask(
                    command.split(separator: " ").map(String.init))
                try #require(result.status == 0, "\(command): \(result.output)")
            }

            func shell(_ script: String) async throws -> String {
                try await system.run(["sh", "-c", script]).output
            }

            /// Starts the node, and waits until it is connected to both peers.
            func start() async throws -> LabProcess {
                let node = try await system.upWithDefaultIntegration(LiveSettingsTests.options)
                try await eventually("anna has both peers") {
                    try await scene.anna.status().peers.count { $0.state == "alive" } == 2
                }
                return node
            }

            /// Everything on the host that a node changes, including its guards and socket marks.
            func hostState(of node: LabProcess) async throws -> [Substring] {
                let text = try await shell(
                    """
                    ip -o address | grep -v fe80: | cut -d' ' -f2-7 | sort
                    for v in -4 -6; do ip $v rule; ip $v route show table all | grep -v fe80: | sort; done
                    nft list tables | sort | while read -r table; do nft list $table; done
                    sysctl -a 2>/dev/null | grep -E '[.](forwarding|accept_ra|src_valid_mark) =' | sort
                    cat /etc/resolv.conf
                    ps -o args= --ppid $(pgrep -d, -P \(node.identifier)) | grep guard | sort
                    ss -Hltune | grep -o 'fwmark:[^ ]*'
                    """)
                return text.split(separator: "\n")
            }

            func expectHost(of node: LabProcess, toBe expected: [Substring]) async throws {
                // Routes and the exit node follow the peers' facts.
                try? await eventually("the host converges", within: .seconds(15)) {
                    try await hostState(of: node) == expected
                }
                let difference = try await hostState(of: node).difference(from: expected)
                #expect(Array(difference) == [])
            }
        }

        @Test(
            "100 changes lose no packet, and leave the host like a restart with the final settings")
        func hundredChanges() async throws {
            try await withMesh { mesh in
                let scene = try await ExitNodeTests.Scene(mesh)
                let anna = Subject(scene: scene, system: try await ResolverLab(.file, scene.anna))
                let exit = ["--offer-exit", "--dns-upstream", "203.0.113.9"]
                _ = try await scene.rita.up(
                    exit + ["--listen", "7000", "--route", "198.51.100.0/24"]
                        + ["--accept-routes", "192.168.60.8/29"])
                _ = try await MeshMachine(host: scene.router, tokenPath: scene.anna.tokenPath)
                    .up(exit + ["--peer", "203.0.113.2:7000"])
                _ = try anna.system.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--bind-interfaces", "--listen-address=127.0.0.1",
                    "--port=5300", "--address=/#/192.0.2.8",
                ])
                var node = try await anna.start()
                try await scene.anna.reaches(scene.rita)
                try await node.waitForOutput("configured the system resolver")
                let initial = try await anna.hostState(of: node)

                try await rejectExitNode(anna)
                try await anna.expectHost(of: node, toBe: initial)

                let target = try #require(try await scene.rita.status().node.ipv4)
                let ping = try scene.anna.host.start(["ping", "-i", "0.01", target])
                try await ping.waitForOutput("icmp_seq=1 ")
                try await changeExitNode(anna, node)
                try await changeRoutes(anna)
                try await changeDNS(anna, node)
                try await anna.change("unset --all")
                try await anna.expectHost(of: node, toBe: initial)

                for index in 0..<100 {
                    let cycle = Self.cycles[index % Self.cycles.count]
                    try await anna.change(cycle[index / Self.cycles.count % cycle.count])
                }
                try await anna.change(
                    "set --dns on --dns-integration file --exit-fallback direct "
                        + "--accept-routes 198.51.100.0/24")
                let final = try await anna.hostState(of: node)
                #expect(final != initial)
                try await expectNoLoss(ping)

                node.send(SIGTERM)
                #expect(try await node.end(within: .seconds(20)) == 0)
                node = try await anna.start()
                try await anna.expectHost(of: node, toBe: final)
            }
        }

        private func rejectExitNode(_ anna: Subject) async throws {
            try await anna.scene.anna.host.withLockedTable("edgevpn-exit-edgevpn0") {
                let result = try await anna.scene.anna.ask(
                    ["set", "--exit-node", "rita", "--hostname", "other"])
                #expect(
                    result.status != 0 && result.output.contains("cannot install"),
                    "\(result.output)")
                #expect(try await anna.scene.anna.status().node.hostname == "anna")
                #expect(try await anna.scene.reaches(Self.world))
            }
        }

        private func changeExitNode(_ anna: Subject, _ node: LabProcess) async throws {
            let scene = anna.scene
            try await anna.change("set --exit-node rita")
            try await scene.router.run(["nft", "reset", "counters"])
            let traffic = try scene.anna.host.start(["ping", "-q", "-i", "0.002", Self.world[0]])
            for name in ["router", "unknown", "rita"] {
                try await anna.change("set --exit-node \(name)")
                let isExit = name != "unknown"
                let limit: Int = isExit ? replyLimit : 1
                #expect(
                    try await scene.anna.host.pings(Self.world[0], within: limit) == isExit,
                    "\(name)")
                let status = try await scene.anna.ask(["status"]).output
                #expect(status.contains("through \(name)") == isExit, "\(status)")
            }
            traffic.send(SIGINT)
            try await traffic.end(within: waitLimit)
            #expect(try await scene.count("leaked") == 0)

            // The crash guard runs only without the kill switch, and removes nothing when it stops.
            for (command, hasGuard) in [
                ("set --exit-fallback direct", true), ("unset exit-fallback", false),
            ] {
                try await anna.change(command)
                let state = try await anna.hostState(of: node)
                #expect(state.contains { $0.contains("internal-host-guard") } == hasGuard)
                #expect(try await scene.reaches(Self.world))
            }
            #expect(try await scene.count("leaked") == 0)
            try await anna.change("unset exit-node")
            #expect(try await scene.reaches(Self.world))
            #expect(try await scene.count("leaked") > 0)
        }

        private func changeRoutes(_ anna: Subject) async throws {
            let scene = anna.scene
            try await anna.change("set --route 192.168.60.8/29 --accept-routes 198.51.100.0/24")
            #expect(try await scene.anna.host.ip("route get \(Self.world[0])").contains("edgevpn0"))
            try await eventually("rita reaches the printer") {
                try await scene.rita.host.pings("192.168.60.9")
            }
            try await anna.change("unset route accept-routes")
            #expect(
                try await !scene.anna.host.ip("route get \(Self.world[0])").contains("edgevpn0"))
            try await eventually("rita has no route to the printer") {
                try await !scene.rita.host.ip("route").contains("192.168.60.8/29")
            }
        }

        private func changeDNS(_ anna: Subject, _ node: LabProcess) async throws {
            let own = try #require(try await anna.scene.anna.status().node.ipv4)
            func resolve(_ name: String) async throws -> [String] {
                try await anna.scene.anna.resolve(name, "A", at: own).data
            }
            #expect(try await resolve("www.example.com") == ["192.0.2.7"])
            try await anna.change("set --dns-route example.org=127.0.0.1:5300 --hostname anne")
            #expect(try await resolve("www.example.org") == ["192.0.2.8"])
            #expect(try await resolve("anne.lab.internal") == [own])
            try await eventually("rita knows the new hostname") {
                try await anna.scene.rita.state(of: "anne") == "alive"
            }
            try await anna.change("set --dns-upstream 127.0.0.1:5300 --dns-query-log")
            #expect(try await resolve("www.example.com") == ["192.0.2.8"])
            try await node.waitForOutput("www.example.com")
            try await anna.change("set --log-level error")
            #expect(try await resolve("quiet.example.com") == ["192.0.2.8"])
            #expect(try await anna.system.resolvConf.contains(own))
            try await anna.change("set --dns-integration off")
            #expect(try await !anna.system.resolvConf.contains(own))
            try await anna.change("set --dns off")
            #expect(try await anna.shell("ss -Hlun src \(own):53") == "")
            #expect(!node.output.contains("quiet.example.com"))
        }

        /// Waits for replies to later requests, and expects no gap before them.
        private func expectNoLoss(_ ping: LabProcess) async throws {
            func replies() -> Set<Int> {
                Set(
                    ping.output.matches(of: #/bytes from \S+ icmp_seq=(\d+) /#).compactMap {
                        Int($0.1)
                    })
            }
            let last = try #require(replies().max()) + 10
            try await ping.waitForOutput("icmp_seq=\(last + 10) ")
            ping.send(SIGINT)
            #expect(Set(1...last).subtracting(replies()).sorted() == [], "of \(last)")
        }
    }
}
