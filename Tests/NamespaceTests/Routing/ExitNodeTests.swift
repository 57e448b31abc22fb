// A home machine uses a remote exit node. Its own router could also carry the traffic, and counts
// any leaks:
//
//     anna ------+--- lan0 --- router --- wan0 ---+--- rita
//     printer ---+                                +--- world 198.51.100.7, 2001:db8:7::7

import Foundation
import Testing

extension MeshTests {
    @Suite("Exit nodes") struct ExitNodeTests {
        static let world = ["198.51.100.7", "2001:db8:7::7"]
        private static let printers = ["192.168.60.9", "fd60::9"]

        /// `leaked` counts packets forwarded from the LAN to any host but rita, on any port.
        /// `asked` counts DNS queries to the router.
        private static let capture = """
            table inet capture {
                counter leaked { }
                counter asked { }
                chain forward {
                    type filter hook forward priority 0;
                    iifname "lan0" ip daddr 203.0.113.2 accept
                    iifname "lan0" ip6 daddr 2001:db8:1::2 accept
                    iifname "lan0" counter name leaked
                }
                chain input {
                    type filter hook input priority 0;
                    iifname "lan0" udp dport 53 counter name asked
                }
                chain home {
                    type nat hook postrouting priority 100;
                    oifname "wan0" masquerade
                }
            }
            """

        struct Scene {
            let anna: MeshMachine
            let rita: MeshMachine
            let router: LabHost

            init(_ mesh: MeshLab) async throws {
                anna = try await mesh.machine("anna")
                rita = try await mesh.machine("rita")
                router = try await mesh.lab.host("router")
                let printer = try await mesh.lab.host("printer")
                let world = try await mesh.lab.host("world")
                _ = try await mesh.lab.lan("lan0", [anna.host, router, printer])
                _ = try await mesh.lab.lan("wan0", [rita.host, router, world])
                for (host, last) in [(anna.host, 1), (router, 254), (printer, 9)] {
                    try await host.ip("addr add 192.168.60.\(last)/24 dev lan0")
                    try await host.ip("addr add fd60::\(last)/64 dev lan0 nodad")
                }
                for (host, last) in [(rita.host, 2), (router, 254), (world, 9)] {
                    try await host.ip("addr add 203.0.113.\(last)/24 dev wan0")
                    try await host.ip("addr add 2001:db8:1::\(last)/64 dev wan0 nodad")
                }
                for address in ExitNodeTests.world {
                    try await world.ip("addr add \(address) dev lo")
                }
                try await anna.host.ip("route add default via 192.168.60.254")
                try await anna.host.ip("-6 route add default via fd60::254")
                for host in [rita.host, router] {
                    try await host.ip("route add default via 203.0.113.9")
                    try await host.ip("-6 route add default via 2001:db8:1::9")
                }
                for host in [anna.host, rita.host] {
                    try await host.run([
                        "sysctl", "-w", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0",
                        "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.all.src_valid_mark=0",
                    ])
                }
                try await router.run([
                    "sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1",
                ])
                let rules = try mesh.lab.file("capture", ExitNodeTests.capture)
                try await router.run(["nft", "-f", rules])
            }

            func reaches(_ addresses: [String]) async throws -> Bool {
                for address in addresses {
                    guard try await anna.host.pings(address) else { return false }
                }
                return true
            }

            /// Connects to anna and pings her from the router's addresses outside her LAN.
            func expectInboundTraffic() async throws {
                let server = try anna.host.start([
                    "python3", "-c",
                    "import socket, time; s = socket.create_server(('::', 8080), "
                        + "family=socket.AF_INET6, dualstack_ipv6=True); "
                        + "print('listening', flush=True); time.sleep(600)",
                ])
                defer { server.send(SIGTERM) }
                try await server.waitForOutput("listening")
                let pairs = [("192.168.60.1", "203.0.113.254"), ("fd60::1", "2001:db8:1::254")]
                for (destination, source) in pairs {
                    try await router.run([
                        "python3", "-c",
                        "import socket; "
                            + "socket.create_connection(('\(destination)', 8080), 10, ('\(source)', 0))",
                    ])
                    try await router.run(["ping", "-c", "1", "-W", "10", "-I", source, destination])
                }
            }

            /// Returns the packet count of one of the router's counters.
            func count(_ name: String) async throws -> Int {
                let text = try await router.run(["nft", "list", "counter", "inet", "capture", name])
                let words = text.split(whereSeparator: \.isWhitespace)
                let position = try #require(words.firstIndex(of: "packets"))
                return try #require(Int(words[position + 1]))
            }

            /// Tries to reach the Internet and expects that nothing leaves the LAN.
            func expectNoLeak(_ cause: String) async throws {
                for address in ExitNodeTests.world {
                    #expect(try await !anna.host.pings(address), "\(cause): \(address) answers")
                }
                #expect(try await count("leaked") == 0, "\(cause)")
                #expect(try await reaches(ExitNodeTests.printers), "\(cause)")
            }
        }

        @Test("No traffic bypasses the exit node, and shutdown restores the host's settings")
        func exitNodeLeaksNothingAndCleansUp() async throws {
            try await withMesh { mesh in
                let scene = try await Scene(mesh)
                let (anna, rita) = (scene.anna, scene.rita)
                #expect(try await scene.reaches(Self.world))
                try await scene.router.run(["nft", "reset", "counters"])
                let before = try await [Self.state(of: anna), Self.state(of: rita)]

                let offer = ["--listen", "7000", "--offer-exit", "--dns-upstream", "203.0.113.9"]
                let wish = ["--peer", "203.0.113.2:7000", "--exit-node", "rita"]
                let client = try await anna.up(wish)
                try await scene.expectNoLeak("rita has not started")
                var exit = try await rita.up(offer)
                try await eventually("anna gets out\n\(client.output)") {
                    try await scene.reaches(Self.world)
                }
                #expect(try await scene.reaches(Self.printers))
                #expect(
                    try await anna.host.attempt(
                        ["ping", "-c", "1", "-W", "\(replyLimit)", "-s", "4000", Self.world[0]]
                    ).status == 0)
                // DNS queries to the router are redirected through rita.
                _ = try await anna.host.attempt([
                    "dig", "+time=2", "+tries=1", "@192.168.60.254", "example.org",
                ])
                #expect(try await scene.count("asked") == 0)
                let counters = try await rita.ask(["dns", "counters", "--json"]).output
                #expect(!counters.contains("\"upstreamQueries\" : 0"), "\(counters)")
                #expect(try await scene.count("leaked") == 0)
                let status = try await anna.ask(["status"]).output
                #expect(status.contains("through rita, IPv4 and IPv6"), "\(status)")
                try await scene.expectInboundTraffic()

                try await rita.host.ip("-6 route del default")
                try await eventually("rita has no IPv6 any more") {
                    try await anna.ask(["status"]).output.contains("through rita, IPv4 only")
                }
                #expect(try await !anna.host.pings(Self.world[1]))
                #expect(try await anna.host.pings(Self.world[0], within: replyLimit))
                try await rita.host.ip("-6 route add default via 2001:db8:1::9")

                exit.send(SIGKILL)
                try await exit.end(within: .seconds(20))
                try await scene.expectNoLeak("rita has just died")
                try await eventually("anna knows that rita is dead") {
                    try await anna.ask(["status"]).output.contains("rita does not respond")
                }
                try await scene.expectNoLeak("rita is dead")

                client.send(SIGKILL)
                try await client.end(within: .seconds(20))
                try await scene.expectNoLeak("anna's node has crashed")
                exit = try await rita.up(offer)
                let next = try await anna.up(wish)
                try await eventually("anna gets out again\n\(next.output)") {
                    try await scene.reaches(Self.world)
                }
                #expect(try await scene.count("leaked") == 0)

                // A stored setting outlasts a clean stop, and can be removed without the node.
                #expect(try await anna.ask(["set", "--exit-node", "rita"]).status == 0)
                for process in [next, exit] {
                    process.send(SIGTERM)
                    #expect(try await process.end(within: .seconds(20)) == 0)
                }
                try await scene.expectNoLeak("anna's node has stopped")
                try await anna.host.run([
                    try Lab.binary(), "unset", "exit-node", "--state-dir", anna.state,
                ])
                #expect(try await Self.state(of: anna) == before[0])
                #expect(try await Self.state(of: rita) == before[1])
                #expect(try await scene.reaches(Self.world))
                #expect(try await scene.count("leaked") > 0)
            }
        }

        /// Returns all host state that providing or using an exit node changes.
        private static func state(of machine: MeshMachine) async throws -> String {
            let settings = try await machine.host.run([
                "sh", "-c",
                "sysctl -a 2>/dev/null | grep -E '[.](forwarding|accept_ra|src_valid_mark|tcp_fwmark_accept|fwmark_reflect) =' | sort",
            ])
            var text = settings
            for words in ["rule", "-6 rule", "route show table all", "-6 route show table all"] {
                // The kernel adds link-local routes shortly after an interface comes up.
                text += try await machine.host.ip(words).split(separator: "\n")
                    .filter { !$0.contains("fe80::") }.joined(separator: "\n")
            }
            return try await text + machine.host.run(["nft", "list", "ruleset"])
        }
    }
}
