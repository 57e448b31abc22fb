// One machine that runs a node and its own DNS server, both on port 53.

import Foundation
import Testing

extension MeshTests {
    @Suite("Coexistence with the host's DNS server")
    struct HostDNSServerTests {
        @Test("The host's DNS server starts before or after the node, and both respond")
        func bothServersRespond() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.lan(["alpha"])[0]
                let dnsmasq = [
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv",
                    "--no-hosts", "--address=/printer.example/192.0.2.9",
                ]
                let unbound = try mesh.lab.file(
                    "unbound.conf",
                    """
                    server:
                        interface: 0.0.0.0
                        interface: ::
                        username: ""
                        chroot: ""
                        pidfile: ""
                        use-syslog: no
                        local-data: "printer.example A 192.0.2.9"

                    """)
                let commands = [
                    dnsmasq, dnsmasq, dnsmasq + ["--bind-interfaces"],
                    ["unbound", "-d", "-c", unbound],
                ]
                for (round, command) in commands.enumerated() {
                    let server = try machine.host.start(command)
                    try await responds(
                        machine, at: ["127.0.0.1", "::1"], "printer.example", "192.0.2.9")
                    if round == 0 { _ = try await machine.up() }
                    try await meshResponds(machine)
                    server.send(SIGTERM)
                    try await server.end(within: waitLimit)
                }
            }
        }

        @Test("An upstream at a member's mesh address reaches that member's own DNS server")
        func upstreamOnMember() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["alpha", "beta"])
                for machine in machines { _ = try await machine.up() }
                try await meshResponds(machines[0])
                _ = try machines[0].host.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--address=/ads.example.com/0.0.0.0",
                ])
                let filter = try #require(try await machines[0].status().node.ipv4)
                try await responds(machines[1], at: [filter], "alpha.lab.internal", filter)
                for machine in machines {
                    #expect(try await machine.ask(["set", "--dns-upstream", filter]).status == 0)
                    let own = try #require(try await machine.status().node.ipv6)
                    try await responds(machine, at: [own], "ads.example.com", "0.0.0.0")
                }
            }
        }

        @Test("dnsmasq keeps its upstream when the node overrides resolv.conf")
        func dnsmasqKeepsItsUpstream() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["alpha", "router"])
                let world = try await ResolverLab(.file, machines[0])
                let dnsmasq = [
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-hosts",
                ]
                _ = try machines[1].host.start(dnsmasq + ["--no-resolv", "--address=/#/192.0.2.9"])
                _ = try await world.run([
                    "sh", "-c", "echo nameserver 192.168.60.2 >/etc/resolv.conf",
                ])
                _ = try await world.up("auto")
                _ = try world.start(dnsmasq + ["--bind-interfaces", "--except-interface=net0"])
                try await responds(machines[0], at: ["127.0.0.1"], "www.example.com", "192.0.2.9")
            }
        }

        @Test("With use-vc in resolv.conf, the node forwards queries where UDP is dropped")
        func upstreamOverTCP() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["alpha", "router"])
                let world = try await ResolverLab(.file, machines[0])
                _ = try machines[1].host.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-hosts", "--no-resolv", "--address=/#/192.0.2.9",
                ])
                try await machines[1].host.run([
                    "nft",
                    "add table inet lab; "
                        + "add chain inet lab input { type filter hook input priority 0; }; "
                        + "add rule inet lab input udp dport 53 drop",
                ])
                _ = try await world.run([
                    "sh", "-c",
                    "(echo nameserver 192.168.60.2; echo options use-vc) >/etc/resolv.conf",
                ])
                _ = try await world.up("auto")
                #expect(try await !world.resolvConf.contains("use-vc"))
                let address = try #require(try await machines[0].status().node.ipv6)
                try await responds(machines[0], at: [address], "www.example.com", "192.0.2.9")
            }
        }

        @Test("A link-local upstream works again after its interface has been created again")
        func linkLocalUpstream() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["alpha", "router"])
                let world = try await ResolverLab(.file, machines[0])
                try await machines[1].host.ip("addr add fe80::1/64 dev lan0 nodad")
                _ = try machines[1].host.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-hosts", "--no-resolv", "--address=/#/192.0.2.9",
                ])
                _ = try await world.run([
                    "sh", "-c", "echo nameserver fe80::1%usb0 >/etc/resolv.conf",
                ])
                for name in ["first.example.com", "second.example.com"] {
                    try await machines[0].host.ip("link add usb0 up type bridge")
                    try await machines[0].host.ip("link set lan0 master usb0")
                    if name.hasPrefix("first") { _ = try await world.up("auto") }
                    let address = try #require(try await machines[0].status().node.ipv6)
                    try await responds(machines[0], at: [address], name, "192.0.2.9")
                    try await machines[0].host.ip("link del usb0")
                }
            }
        }

        @Test("An unprivileged user cannot bind the node's DNS address", arguments: [1024, 0])
        func unprivilegedUser(firstUnprivilegedPort: Int) async throws {
            try await withMesh { mesh in
                let machine = try await mesh.lan(["alpha"])[0]
                try await machine.host.run([
                    "sysctl", "net.ipv4.ip_unprivileged_port_start=\(firstUnprivilegedPort)",
                ])
                _ = try await machine.up()
                try await meshResponds(machine)
                let address = try #require(try await machine.status().node.ipv4)
                let program = """
                    import os, socket
                    os.setuid(65534)
                    for kind in socket.SOCK_DGRAM, socket.SOCK_STREAM:
                        server = socket.socket(type=kind)
                        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
                        try:
                            server.bind(("\(address)", 53))
                        except OSError:
                            print("denied")
                    """
                let output = try await machine.host.run(["/usr/bin/python3", "-c", program])
                #expect(output.split(separator: "\n") == ["denied", "denied"])
            }
        }

        private func meshResponds(_ machine: MeshMachine) async throws {
            try await eventually("the node has an IPv4 address") {
                try await machine.status().node.ipv4 != nil
            }
            let node = try await machine.status().node
            let addresses = [try #require(node.ipv4), try #require(node.ipv6)]
            try await responds(machine, at: addresses, "alpha.lab.internal", addresses[0])
        }

        private func responds(
            _ machine: MeshMachine, at servers: [String], _ name: String, _ address: String
        ) async throws {
            for server in servers {
                for transport in ["+notcp", "+tcp"] {
                    try await eventually("\(server) resolves \(name) with \(transport)") {
                        try await machine.host.attempt([
                            "dig", "+short", "+time=1", "+tries=1", transport, "@\(server)", name,
                        ]).output.hasPrefix(address)
                    }
                }
            }
        }
    }
}
