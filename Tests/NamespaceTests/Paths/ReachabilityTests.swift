// One machine takes each role in turn. It is the worst case for its neighbors: the kernel forwards
// and masquerades everything, as on a gateway that runs Docker.
//
//     anna (member) ---+                          +--- lan0 ------ stranger 192.0.2.9
//     bert (the mesh) -+--- world --- rita -------+--- lan1 ------ its LAN 198.51.101.9
//     phone (guest) ---+                          +--- docker0 --- container 172.17.0.9

import Foundation
import Testing

extension MeshTests {
    @Suite("Documented reachability") struct ReachabilityTests {
        private static let lan: [String] = ["--route", "198.51.101.0/24"]
        private static let roles: [(name: String, options: [String])] = [
            ("no role", []), ("`--route`", lan),
            (
                "`--route`, `--route-masquerade off`",
                lan + ["--route", "192.0.2.0/24", "--route-masquerade", "off"]
            ),
            ("`--offer-exit`", ["--offer-exit"]), ("`--exit-node`", ["--exit-node", "bert"]),
        ]

        @Test("The table in reachability.md matches the observed reachability")
        func reachabilityMatchesDocs() async throws {
            let path = checkout.appending(path: "docs/development/internals/reachability.md")
            let documented = try String(contentsOf: path, encoding: .utf8)
            let adminKey = NSTemporaryDirectory() + "reachability-\(UUID().uuidString).key"
            defer { unlink(adminKey) }
            try await withMesh(policy: ["--no-bootstrap", "--admin-key", adminKey]) { mesh in
                let lab = try await InternetLab(mesh)
                let rita = try await lab.machine("rita", 1)
                let (anna, bert) = (
                    try await lab.machine("anna", 2), try await lab.machine("bert", 3)
                )
                let phone = try await lab.machine("phone", 4).host
                let stranger = try await lab.host(
                    "stranger", behind: rita.host, on: "lan0", "192.0.2")
                let printer = try await lab.host(
                    "printer", behind: rita.host, on: "lan1", "198.51.101")
                let container = try await lab.host(
                    "container", behind: rita.host, on: "docker0", "172.17.0")
                try await rita.host.shell(
                    "sysctl -w net.ipv4.ip_forward=1; iptables -t nat -A POSTROUTING ! -o lo -j MASQUERADE"
                )
                let peer = ["--peer", "\(InternetLab.address(1)):7000", "--accept-routes", "all"]
                _ = try await anna.up(peer + ["--exit-node", "rita"])
                _ = try await bert.up(peer + ["--offer-exit"])
                let revoked = try await Self.revokedMachine(
                    behind: rita, in: lab, adminKey: adminKey)
                let sources = [
                    ("stranger", stranger), ("revoked", revoked), ("guest", phone),
                    ("member", anna.host),
                    ("container", container),
                ]
                var table: [String] = []
                var guest: String?
                for role in Self.roles {
                    let node = try await rita.upWithoutNFT(["--listen", "7000"] + role.options)
                    for member in [anna, bert] { try await rita.reaches(member) }
                    let file = if let guest { guest } else { try await Self.addGuest(on: rita) }
                    guest = file
                    let app = try phone.start([
                        try Lab.binary(), "tunnel", "--config", file, "--interface",
                        mesh.lab.unique("p"),
                    ])
                    let targets = [
                        "192.0.2.1", try #require(try await rita.status().node.ipv4),
                        "198.51.101.9",
                        try #require(try await bert.status().node.ipv4), InternetLab.servers[0],
                    ]
                    try await app.waitForOutput("is up")
                    let source = try #require(try await anna.status().node.ipv4)
                    func forgedRow(_ name: String) async throws -> String {
                        var cells = ["", name]
                        for (target, receiver) in zip(
                            targets, [rita.host, rita.host, printer, bert.host, lab.world])
                        {
                            cells.append(
                                try await stranger.delivers(as: source, to: target, on: receiver)
                                    ? "yes" : "no")
                        }
                        return "| \(cells.joined(separator: " | ")) |\n"
                    }
                    var forged = try await forgedRow("forged source")
                    try await Self.announceRoutes(to: [anna, bert, rita], on: rita)
                    forged += try await forgedRow("hostile router")
                    for member in [anna, bert] { try await rita.reaches(member) }
                    var rows = ""
                    // Routes take a moment to reach the members. A lasting difference fails below.
                    try? await eventually(role.name, within: .seconds(20)) {
                        rows = try await Self.rows(role.name, from: sources, to: targets)
                        return documented.contains(rows)
                    }
                    table.append(rows + forged)
                    try await rita.host.shell(
                        "ip route flush proto dhcp; ip -6 route flush proto ra")
                    for process in [app, node] {
                        process.send(SIGTERM)
                        try await process.end(within: waitLimit)
                    }
                }
                let generated = table.joined()
                #expect(documented.contains("|---|\n\(generated)\n"), "observed:\n\(generated)")
            }
        }

        /// Adds the routes that the stranger could announce with DHCP and router advertisements.
        private static func announceRoutes(to members: [MeshMachine], on machine: MeshMachine)
            async throws
        {
            for member in members {
                let node = try await member.status().node
                try await machine.host.ip(
                    "route add \(try #require(node.ipv4)) via 192.0.2.9 proto dhcp")
                try await machine.host.ip("route add \(try #require(node.ipv6)) dev lan0 proto ra")
            }
        }

        /// Returns a former member that routes the mesh's addresses to `gateway` without a tunnel.
        private static func revokedMachine(
            behind gateway: MeshMachine, in lab: InternetLab, adminKey: String
        ) async throws -> LabHost {
            let machine = try await lab.mesh.machine("thief")
            try await lab.mesh.lab.cable("lan2", gateway.host, machine.host)
            try await gateway.host.ip("addr add 198.51.102.1/24 dev lan2")
            try await machine.host.shell(
                "ip addr add 198.51.102.9/24 dev lan2; ip route add default via 198.51.102.1")
            let nodes = [
                try await gateway.up(["--listen", "7000"]),
                try await machine.up(["--peer", "198.51.102.1:7000"]),
            ]
            try await gateway.reaches(machine)
            let result = try await gateway.ask(["withdraw", "thief", "--admin-key", adminKey])
            try #require(result.status == 0, "\(result.output)")
            for node in nodes {
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
            }
            return machine.host
        }

        /// Returns the path of a configuration that was edited to send everything into the tunnel.
        private static func addGuest(on machine: MeshMachine) async throws -> String {
            let path = "\(machine.directory)/phone.conf"
            let added = try await machine.ask([
                "guest", "add", "phone", "--file", path, "--endpoint", InternetLab.address(1),
            ])
            try #require(added.status == 0, "\(added.output)")
            try await machine.host.run([
                "sed", "-i", "/^DNS/d; s|^AllowedIPs.*|AllowedIPs = 0.0.0.0/0|", path,
            ])
            return path
        }

        private static func rows(
            _ role: String, from sources: [(String, LabHost)], to targets: [String]
        )
            async throws -> String
        {
            let pings = try sources.map { _, host in
                try targets.map { try host.start(["ping", "-n", "-c2", "-i0.2", "-W1", $0]) }
            }
            var text = ""
            for ((name, _), pings) in zip(sources, pings) {
                var cells = [text.isEmpty ? role : "", name]
                for ping in pings {
                    cells.append(try await ping.end(within: waitLimit) == 0 ? "yes" : "no")
                }
                text += "| \(cells.joined(separator: " | ")) |\n"
            }
            return text
        }
    }
}
