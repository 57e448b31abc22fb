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

        @Test("The table in docs/reference/reachability.md matches the observed reachability")
        func table() async throws {
            let path = checkout.appending(path: "docs/reference/reachability.md")
            let documented = try String(contentsOf: path, encoding: .utf8)
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let rita = try await lab.machine("rita", 1)
                let (anna, bert) = (
                    try await lab.machine("anna", 2), try await lab.machine("bert", 3)
                )
                let phone = try await lab.machine("phone", 4).host
                let stranger = try await lab.host(
                    "stranger", behind: rita.host, on: "lan0", "192.0.2")
                _ = try await lab.host("printer", behind: rita.host, on: "lan1", "198.51.101")
                let container = try await lab.host(
                    "container", behind: rita.host, on: "docker0", "172.17.0")
                try await rita.host.shell(
                    "sysctl -w net.ipv4.ip_forward=1; iptables -t nat -A POSTROUTING ! -o lo -j MASQUERADE"
                )
                let peer = ["--peer", "\(InternetLab.address(1)):7000", "--accept-routes", "all"]
                _ = try await anna.up(peer + ["--exit-node", "rita"])
                _ = try await bert.up(peer + ["--offer-exit"])
                let sources = [
                    ("stranger", stranger), ("guest", phone), ("member", anna.host),
                    ("container", container),
                ]
                var table: [String] = []
                var guest: String?
                for role in Self.roles {
                    let node = try await rita.up(["--listen", "7000"] + role.options)
                    for member in [anna, bert] { try await rita.reaches(member) }
                    let file = if let guest { guest } else { try await Self.addGuest(on: rita) }
                    guest = file
                    let app = try phone.start([
                        try Lab.binary(), "tunnel", "--config", file, "--interface",
                        mesh.lab.unique("p"),
                    ])
                    let targets = [
                        try #require(try await rita.status().node.ipv4), "198.51.101.9",
                        try #require(try await bert.status().node.ipv4), InternetLab.servers[0],
                    ]
                    try await app.waitForOutput("is up")
                    var rows = ""
                    // Routes take a moment to reach the members. A lasting difference fails below.
                    try? await eventually(role.name, within: .seconds(20)) {
                        rows = try await Self.rows(role.name, from: sources, to: targets)
                        return documented.contains(rows)
                    }
                    table.append(rows)
                    for process in [app, node] {
                        process.send(SIGTERM)
                        try await process.end(within: waitLimit)
                    }
                }
                let generated = table.joined()
                #expect(documented.contains("|---|\n\(generated)\n"), "observed:\n\(generated)")
            }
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
