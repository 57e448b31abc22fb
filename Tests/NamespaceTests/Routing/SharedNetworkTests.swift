// A LAN behind two subnet routers, and a remote member. No LAN host has a route to the mesh:
//
//     anna ---+            +--- rita ---+
//             +--- lan0 ---+            +--- lan1 --- printer 192.168.7.9, fd07::9
//                          +--- rolf ---+

import Foundation
import Testing

extension MeshTests {
    @Suite("Subnet routes") struct SharedNetworkTests {
        private static let printers = ["192.168.7.9", "fd07::9"]
        private static let offer = ["--route", "192.168.7.0/24", "--route", "fd07::/64"]

        static let dropForwardingRules = """
            table inet guard {
                chain forward {
                    type filter hook forward priority 0; policy drop;
                }
            }
            """

        @Test("A subnet route fails over between routers, and shutdown restores each host")
        func subnetRouteFailsOverAndCleansUp() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "rita", "rolf"])
                let (anna, routers) = (machines[0], machines[1...])
                let printer = try await mesh.lab.host("printer")
                let hub = try await mesh.lab.lan("lan1", routers.map(\.host) + [printer])
                for (host, last) in zip(routers.map(\.host) + [printer], [1, 2, 9]) {
                    try await host.ip("addr add 192.168.7.\(last)/24 dev lan1")
                    try await host.ip("addr add fd07::\(last)/64 dev lan1 nodad")
                }
                for machine in machines {
                    try await machine.host.run([
                        "sysctl", "-w", "net.ipv4.ip_forward=0", "net.ipv6.conf.all.forwarding=0",
                        "net.ipv4.conf.all.rp_filter=1",
                    ])
                }
                // As Docker and ufw do.
                let rules = try mesh.lab.file("rules", Self.dropForwardingRules)
                try await machines[1].host.run(["nft", "-f", rules])
                var before: [String] = []
                for machine in machines { before.append(try await Self.state(of: machine)) }

                let client = try await anna.up(["--accept-routes", "all"])
                var nodes: [String: LabProcess] = [:]
                for router in routers { nodes[router.name] = try await router.up(Self.offer) }
                for address in Self.printers {
                    try await eventually("anna reaches \(address)\n\(client.output)") {
                        try await anna.host.pings(address)
                    }
                }
                let status = try await anna.ask(["status"]).output
                let first = status.contains("192.168.7.0/24 through rita") ? "rita" : "rolf"
                #expect(status.contains("192.168.7.0/24 through \(first)"), "\(status)")
                #expect(try await anna.host.ip("route get 192.168.7.9").contains("dev edgevpn0"))

                let second = first == "rita" ? "rolf" : "rita"
                let router = { (name: String) in
                    try #require(routers.first { $0.name == name })
                }
                nodes[first]?.send(SIGKILL)
                try await Self.moves(anna, client, "the router died")
                try await nodes[first]?.end(within: .seconds(20))
                // The router returns, and then the active router loses its link.
                nodes[first] = try await router(first).up(Self.offer)
                try await eventually("both routers are there") {
                    try await anna.ask(["status"]).output.contains(
                        "through \(second), standby \(first)")
                }
                let port = second == "rita" ? "port0" : "port1"
                try await hub.ip("link set \(port) down")
                try await Self.moves(anna, client, "the cable is out")
                #expect(
                    try await anna.ask(["status"]).output.contains("7.0/24 through \(first)"))
                try await hub.ip("link set \(port) up")
                try await eventually("both routers are there again") {
                    try await anna.ask(["status"]).output.contains(
                        "7.0/24 through \(first), standby \(second)")
                }

                // The link stays up, as with a wrong VLAN.
                let isolated = first == "rita" ? "port0" : "port1"
                try await hub.ip("link set \(isolated) nomaster")
                try await eventually("the standby takes over\n\(client.output)") {
                    try await anna.host.pings(Self.printers[0])
                }
                let doctor = try await router(first).ask(["doctor"]).output
                #expect(doctor.contains("no host in the advertised subnet"), "\(doctor)")

                // The next start cleans up after a crash.
                nodes[second]?.send(SIGKILL)
                try await nodes[second]?.end(within: .seconds(20))
                nodes[second] = try await router(second).up()
                for process in nodes.values { process.send(SIGTERM) }
                try await eventually("the subnet has no router") {
                    try await !anna.host.ip("route").contains("192.168.7.0/24 dev")
                }
                #expect(try await anna.host.ip("route").contains("unreachable 192.168.7.0/24"))
                client.send(SIGTERM)
                for process in Array(nodes.values) + [client] {
                    #expect(try await process.end(within: .seconds(20)) == 0)
                }
                for (machine, state) in zip(machines, before) {
                    #expect(try await Self.state(of: machine) == state, "\(machine.name)")
                }
            }
        }

        private static func moves(
            _ client: MeshMachine, _ node: LabProcess, _ cause: String
        ) async throws {
            let began = ContinuousClock.now
            // RouteSimulationTests checks the documented five seconds. This limit shows that the
            // failover waits for neither the hold-down nor the reconciler's poll, which take 30 s.
            try await eventually("\(cause)\n\(node.output)", within: .seconds(12)) {
                try await client.host.pings(printers[0])
            }
            report("\(cause), and another one carries", [ContinuousClock.now - began])
        }

        /// Returns all host state that advertising a route changes.
        private static func state(of machine: MeshMachine) async throws -> String {
            let settings = try await machine.host.run([
                "sh", "-c",
                "sysctl -a 2>/dev/null | grep -E '[.](forwarding|accept_ra|ip_forward) =' | sort",
            ])
            return try await settings + machine.host.ip("route") + machine.host.ip("-6 route")
                + machine.host.run(["nft", "list", "ruleset"])
        }
    }
}
