// The real scripts of dhclient and dhcpcd, run as their daemons run them for a lease.

import Foundation
import Testing

extension MeshTests {
    @Suite("A DHCP client that writes resolv.conf")
    struct DHCPClientTests {
        private static let ownHook = "echo $reason >>/run/reasons\n"

        /// Installs the client's package, and starts a process with the client's name.
        private func start(_ client: String, in world: ResolverLab) async throws -> LabProcess {
            let packages = ResolverLab.packages
            let script = """
                mount -t overlay none /usr/lib -o lowerdir=\(packages)/dhcpcd-base/usr/lib:/usr/lib
                mount -t overlay none /usr/sbin -o lowerdir=\(packages)/isc-dhcp-client/sbin:/usr/sbin
                disk=\(world.machine.directory)/state-var-lib
                mkdir -p $disk/dhcp $disk/dhcpcd /etc/dhcp/dhclient-enter-hooks.d
                mount --bind $disk /var/lib
                touch /etc/fstab
                install -D /bin/sleep /run/bin/\(client)
                echo started; exec /run/bin/\(client) infinity
                """
            let process = try world.start(["sh", "-ec", script])
            try await process.waitForOutput("started")
            return process
        }

        private func run(
            _ client: String, _ reason: String, domain: String, in world: ResolverLab
        ) async throws {
            let script =
                client == "dhcpcd" ? "/usr/lib/dhcpcd/dhcpcd-run-hooks" : "/sbin/dhclient-script"
            let result = try await world.run([
                "env", "reason=\(reason)", "interface=net0", "protocol=dhcp", "if_configured=true",
                "if_up=\(reason != "PREINIT")", "if_down=false", "skip_hooks=hostname",
                "old_ip_address=192.0.2.53", "new_ip_address=192.0.2.53",
                "new_domain_name=\(domain)", "new_domain_name_servers=192.0.2.99",
                script,
            ])
            #expect(result.status == 0, "\(result.output)")
        }

        /// dhcpcd 9 hangs on an interface that the node has kept.
        @Test("A DHCP client's route to the mesh's network does not keep the interface")
        func clientsRoute() async throws {
            try await withMesh { mesh in
                let machine = try await mesh.machine("alpha")
                let node = try await machine.up()
                let routes = try await machine.host.run([
                    "ip", "-4", "route", "show", "dev", "edgevpn0",
                ])
                let network = try #require(routes.split(separator: " ").first)
                try await machine.host.ip(
                    "route add \(network) dev edgevpn0 proto dhcp metric 1003")
                // Give the node time to observe the route.
                try await Task.sleep(for: .seconds(1))
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                #expect(try await !machine.host.run(["ip", "link"]).contains("evpn-kept"))
            }
        }

        @Test(
            "A lease never replaces the node's file, and the host gets it after a kill or a power cut",
            arguments: ["dhclient", "dhcpcd"])
        func leases(_ client: String) async throws {
            try await withMesh { mesh in
                var world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                let daemon = try await start(client, in: world)
                _ = try await world.run([
                    "sh", "-c", "printf '\(Self.ownHook)' >/etc/dhcpcd.enter-hook",
                ])
                try await run(client, "RENEW", domain: "home.example", in: world)
                var node = try await world.upWithDefaultIntegration()
                try await node.waitForOutput("configured the system resolver (file)")
                let own = try #require(try await world.machine.status().node.ipv6)
                #expect(try await world.run(["mountpoint", "/etc/resolv.conf"]).status != 0)

                // The root helper would repair the file, so it must not run meanwhile.
                let before = try await world.resolvConf
                let helpers = try await world.descendants(of: node)
                _ = try await world.run(["kill", "-STOP"] + helpers)
                try await run(client, "RENEW", domain: "cafe.example", in: world)
                #expect(try await world.resolvConf == before)
                _ = try await world.run(["kill", "-CONT"] + helpers)
                try await eventually("the node's file has the new domain", within: .seconds(10)) {
                    try await world.resolvConf.contains("search lab.internal cafe.example")
                }
                #expect(try await world.lookUp("alpha") == own)

                node.send(SIGKILL)
                try await node.end(within: waitLimit)
                try await eventually("the hook is gone") {
                    try await world.run(["ls", "/var/lib/dhcp", "/var/lib/dhcpcd"]).output
                        .contains("edgevpn") == false
                }
                let lease = try await world.resolvConf
                #expect(lease.contains("cafe.example") && !lease.contains("edgevpn"))
                #expect(try await world.onDisk("dhcpcd.enter-hook") == Self.ownHook)

                node = try await world.upWithDefaultIntegration()
                try await node.waitForOutput("configured the system resolver (file)")
                node.send(SIGSTOP)
                _ = try await world.run(["kill", "-KILL"] + world.descendants(of: node))
                for process in [node, daemon] {
                    process.send(SIGKILL)
                    try await process.end(within: waitLimit)
                }
                world = try await world.rebooted()
                _ = try await start(client, in: world)
                try await run(client, "PREINIT", domain: "", in: world)
                #expect(try await world.resolvConf == lease)
            }
        }
    }
}
