// A service on anna's loopback, another member, and a LAN neighbor that is not a member:
//
//     anna 127.0.0.1:5300 ---+--- bert
//                            +--- nina, with a route to anna's mesh address

import Foundation
import Testing

extension MeshTests {
    @Suite("Exposed ports")
    struct ExposedPortTests {
        @Test("Members reach an exposed loopback port and LAN neighbors do not")
        func onlyMembersReachExposedPort() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert", "nina"])
                let (anna, bert, nina) = (machines[0], machines[1], machines[2])
                let program = try anna.host.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--port=5300", "--bind-interfaces",
                    "--listen-address=127.0.0.1", "--address=/#/192.0.2.7",
                ])
                // Even a network that may reach the mesh address does not reach the loopback port.
                let node = try await anna.up(["--trusted-network", "192.168.60.0/24"])
                _ = try await bert.up()
                try await bert.waitForPeer(anna, "alive")
                let own = try await anna.status().node
                let addresses = [own.ipv4, own.ipv6].compactMap { $0 }

                #expect(
                    try await anna.ask(["expose", "tcp/7000=5300", "udp/7000=5300"]).status == 0)
                for machine in [bert, anna] {
                    try await machine.waitForExposedService(of: "anna", at: addresses)
                }
                let address = try #require(own.ipv4)
                try await nina.host.ip("route add \(address) via 192.168.60.1")
                #expect(try await nina.host.pings(address, within: replyLimit))
                for transport in ["+tcp", "+notcp"] {
                    #expect(try await nina.program(at: address, transport) != "192.0.2.7")
                }

                node.send(SIGKILL)
                try await node.end(within: .seconds(20))
                _ = try await anna.up()
                try await bert.waitForExposedService(of: "anna", at: addresses)
                let status = try await anna.ask(["status"]).output
                #expect(status.contains("tcp/7000 forwards to loopback port 5300"), "\(status)")

                #expect(try await anna.ask(["expose", "rm", "tcp/7000"]).status == 0)
                #expect(try await bert.program(at: address, "+tcp") != "192.0.2.7")
                try await eventually("UDP is still forwarded") {
                    try await bert.program(at: address, "+notcp") == "192.0.2.7"
                }
                program.send(SIGTERM)
                try await program.end(within: waitLimit)
                #expect(try await anna.ask(["expose", "list"]).output.contains("idle"))
            }
        }
    }
}

extension MeshMachine {
    fileprivate func waitForExposedService(of host: String, at addresses: [String]) async throws {
        for address in addresses {
            for transport in ["+tcp", "+notcp"] {
                try await eventually("\(name) asks \(host) at \(address) \(transport)") {
                    try await program(at: address, transport) == "192.0.2.7"
                }
            }
        }
    }

    fileprivate func program(at address: String, _ transport: String) async throws -> String {
        try await host.attempt([
            "dig", "+short", "+time=1", "+tries=1", transport, "-p", "7000", "@\(address)",
            "any.example",
        ]).output.trimmingCharacters(in: .whitespacesAndNewlines)
    }
}
