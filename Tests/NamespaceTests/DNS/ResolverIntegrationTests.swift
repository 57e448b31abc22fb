// One machine with only loopback, in its own mount namespace:
//
//     getent -> resolv.conf | systemd-resolved | resolvconf -> node -> 192.0.2.53, which resolves
//                                                                     all names to 192.0.2.7

import Foundation
import Testing

extension MeshTests {
    @Suite("System resolver integration")
    struct ResolverIntegrationTests {
        @Test(
            "Mesh names resolve system-wide, and the resolver is restored after any exit",
            arguments: ResolverLab.Manager.allCases)
        func meshNamesResolveSystemWide(_ manager: ResolverLab.Manager) async throws {
            try await withMesh { mesh in
                var world = try await ResolverLab(manager, try await mesh.machine("alpha"))
                let before = try await world.resolvConf
                let elsewhere = ResolverLab.elsewhere
                #expect(try await world.lookUp("alpha.lab.internal") == elsewhere)

                var node = try await world.up("auto")
                let own = try await world.machine.status().node
                let address = try #require(own.ipv6)
                func works() async throws {
                    for name in ["alpha.lab.internal", "alpha"] {
                        try await eventually("\(name) is the node's") {
                            try await world.lookUp(name) == address
                        }
                    }
                    #expect(try await world.lookUp("www.example.com") == elsewhere)
                    #expect(try await world.lookUp("nas.lan") == "fd07::7")
                }
                func isBack(_ when: String) async throws {
                    try await eventually("everything is back \(when)") {
                        let now = try await world.resolvConf
                        let other = try await world.lookUp("www.example.com")
                        let mine = try await world.lookUp("alpha.lab.internal")
                        return now == before && other == elsewhere && mine == elsewhere
                    }
                }
                try await works()
                // With resolvconf, musl needs the method `file`; see `muslHost`.
                if manager.method != "resolvconf" {
                    #expect(try await world.lookUpWithMusl("alpha") == address)
                }
                if manager == .file {
                    #expect(try await world.resolvConf.contains("search lab.internal corp.example"))
                    // The file on disk is unchanged, so a power cut restores it.
                    #expect(try await world.onDisk("resolv.conf") == before)
                }
                let doctor = try await world.run(
                    [try Lab.binary(), "doctor", "--verbose", "--api", world.machine.api])
                #expect(doctor.status == 0, "\(doctor.output)")
                #expect(
                    doctor.output.contains(
                        "programs of this machine can resolve alpha.lab.internal"))
                #expect(doctor.output.contains(manager.words), "\(doctor.output)")
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                try await isBack("after an orderly end")

                node = try await world.up(manager.method)
                try await works()
                node.send(SIGKILL)
                try await node.end(within: waitLimit)
                try await isBack("after SIGKILL")

                // Worst case: the cleanup child is killed too. The next run must repair the
                // settings.
                node = try await world.up("auto")
                try await works()
                // Otherwise the node would notice that its helper is gone, and shut down.
                node.send(SIGSTOP)
                for child in try await world.descendants(of: node) {
                    _ = try await world.run(["kill", "-KILL", child])
                }
                node.send(SIGKILL)
                try await node.end(within: waitLimit)
                node = try await world.up("auto")
                try await works()
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                try await isBack("after a life that mended the one before")

                // A power cut: no cleanup runs, and all memory is lost.
                node = try await world.up("auto")
                try await works()
                // Otherwise the node would notice that its helper is gone, and shut down.
                node.send(SIGSTOP)
                for child in try await world.descendants(of: node) {
                    _ = try await world.run(["kill", "-KILL", child])
                }
                node.send(SIGKILL)
                try await node.end(within: waitLimit)
                world = try await world.rebooted()
                try await isBack("after a reboot without a node")
                node = try await world.up("auto")
                try await works()
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                try await isBack("after the life that followed the reboot")
            }
        }

        @Test(
            "The node restores DNS settings that another program removed",
            arguments: [ResolverLab.Manager.resolved, .openresolv, .debianResolvconf, .file])
        func lostSettingsAreRestored(_ manager: ResolverLab.Manager) async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(manager, try await mesh.machine("alpha"))
                let node = try await world.up("auto")
                let own = try #require(try await world.machine.status().node.ipv6)
                let written = "nameserver 192.0.2.53\n"
                let disturbances =
                    switch manager {
                    case .resolved:
                        [
                            "busctl call org.freedesktop.resolve1 /org/freedesktop/resolve1 "
                                + "org.freedesktop.resolve1.Manager RevertLink i "
                                + "$(ip -o link show edgevpn0 | cut -d: -f1)"
                        ]
                    case .openresolv, .debianResolvconf:
                        ["/usr/local/sbin/resolvconf -d tun0.edgevpn0"]
                    case .file, .networkManager, .resolvedUplink:
                        ["umount /etc/resolv.conf", "printf '\(written)' >/etc/resolv.conf"]
                    }
                @Sendable func repairs() -> Int {
                    node.output.components(separatedBy: "restored the DNS").count - 1
                }
                for (index, command) in disturbances.enumerated() {
                    #expect(repairs() == index)
                    // The new address is a kernel event, which starts a pass.
                    let script = "\(command) && ip address add 192.0.2.\(100 + index)/24 dev net0"
                    let done = try await world.run(["sh", "-c", script])
                    #expect(done.status == 0, "\(done.output)")
                    try await eventually("the settings are restored after: \(command)") {
                        let found = try await world.lookUp("alpha")
                        return found == own && repairs() == index + 1
                    }
                    #expect(try await world.lookUp("www.example.com") == ResolverLab.elsewhere)
                }
                node.send(SIGTERM)
                try await node.end(within: waitLimit)
                #expect(repairs() == disturbances.count)
                if manager == .file { #expect(try await world.resolvConf == written) }
            }
        }

        @Test(
            "On a musl system, resolvconf's list is overridden",
            arguments: [ResolverLab.Manager.openresolv, .debianResolvconf])
        func muslHost(_ manager: ResolverLab.Manager) async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(manager, try await mesh.machine("alpha"))
                let shell = try mesh.lab.file(
                    "sh", "#!/bin/bash\n# /lib/ld-musl-x86_64.so.1\nexec bash --posix \"$@\"\n")
                _ = try await world.run([
                    "bash", "-c", "chmod 755 \(shell); mount --bind \(shell) /bin/sh",
                ])
                try await expectOverride(world)
            }
        }

        @Test("If lookups fail with the host's own method, resolv.conf is overridden")
        func fallback() async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(
                    .debianResolvconf, try await mesh.machine("alpha"))
                _ = try await world.run([
                    "sh", "-c",
                    "echo nameserver 192.0.2.53 >/etc/resolvconf/resolv.conf.d/head; /usr/local/sbin/resolvconf -u",
                ])
                try await expectOverride(world)
            }
        }

        private func expectOverride(_ world: ResolverLab) async throws {
            let before = try await world.resolvConf
            let node = try await world.upWithDefaultIntegration(["--dns-integration", "auto"])
            try await node.waitForOutput("configured the system resolver (file)")
            #expect(!node.output.contains("resolver (resolvconf)"))
            let own = try await world.machine.status().node.ipv6
            #expect(try await world.lookUp("alpha") == own)
            #expect(try await world.lookUpWithMusl("alpha") == own)
            try await eventually("other names resolve") {
                try await world.lookUp("www.example.com") == ResolverLab.elsewhere
            }
            node.send(SIGTERM)
            try await node.end(within: waitLimit)
            #expect(try await world.resolvConf == before)
        }

        @Test("DNS over TLS uses Fedora's CA bundle, and doctor reports a missing CA")
        func trustStore() async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                let script =
                    "mount -t tmpfs none /usr/lib/ssl; rm -rf /etc/ssl/certs /etc/pki; "
                    + "openssl req -config /dev/null -x509 -newkey ed25519 -nodes -subj /CN=dns.test -keyout /etc/key -out /etc/ca; "
                    + "chmod 644 /etc/ca; exec openssl s_server -www -accept 853 -key /etc/key -cert /etc/ca"
                try await world.start(["sh", "-ec", script]).waitForOutput("ACCEPT")
                let node = try world.start(
                    ["env", "-u", "SSL_CERT_FILE", "-u", "SSL_CERT_DIR"] + world.machine.upCommand
                        + ["--dns-upstream", "tls://192.0.2.53#dns.test"])
                try await world.machine.answers(node)
                let server = try #require(try await world.machine.status().node.ipv6)
                try await eventually("the failure is logged") {
                    _ = try await world.machine.resolve("a.example.com", "A", at: server, tries: 1)
                    return node.output.contains("the TLS handshake with 192.0.2.53:853 failed")
                }
                try await eventually("doctor reports it") {
                    try await world.machine.ask(["doctor", "--verbose"]).output.contains(
                        "TLS failed")
                }
                _ = try await world.run([
                    "install", "-D", "/etc/ca", "/etc/pki/tls/certs/ca-bundle.crt",
                ])
                try await eventually("the CA is trusted") {
                    try await world.machine.ask(["doctor", "--verbose"]).output.contains(
                        "upstream DNS: 192")
                }
            }
        }

        /// While the node runs, NetworkManager writes only its own copy of resolv.conf.
        @Test("The node follows NetworkManager's upstream changes", arguments: [SIGTERM, SIGKILL])
        func networkManagersNewUpstreamsAreFollowed(_ end: Int32) async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(
                    .networkManager, try await mesh.machine("alpha"))
                _ = try world.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--bind-interfaces",
                    "--listen-address=127.0.0.54", "--address=/#/2001:db8::54",
                ])
                let node = try await world.up("auto")
                #expect(try await world.run(["mountpoint", "/etc/resolv.conf"]).status != 0)
                try await eventually("the first network's server is asked") {
                    try await world.lookUp("a.example.com") == ResolverLab.elsewhere
                }
                for words in [
                    "connection modify net0 ipv4.dns 127.0.0.54 ipv4.dns-search cafe.example",
                    "device reapply net0",
                ] {
                    let done = try await world.run(
                        ["nmcli"] + words.split(separator: " ").map(String.init))
                    #expect(done.status == 0, "\(done.output)")
                }
                try await eventually("the next network's server is asked") {
                    try await world.lookUp("b.example.com") == "2001:db8::54"
                }
                try await eventually("the next network's search domain is used") {
                    try await world.resolvConf.contains("search lab.internal cafe.example")
                }
                let own = try await world.machine.status().node
                let found = try await world.lookUp("alpha")
                #expect([own.ipv4, own.ipv6].contains(found))
                node.send(end)
                try await node.end(within: waitLimit)
                // After SIGKILL, the file is restored and rewritten while this test continues.
                try await eventually("NetworkManager's file is up to date, and lookups use it") {
                    let text = try await world.resolvConf
                    let found = try await world.lookUp("c.example.com")
                    return text.contains("nameserver 127.0.0.54") && !text.contains("lab.internal")
                        && found == "2001:db8::54"
                }
            }
        }

        /// An upgrade must not change a machine, so only new nodes configure the resolver by
        /// default.
        @Test("A new node configures the system resolver by default, and an upgraded one does not")
        func newNodeConfiguresResolverByDefault() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["alpha", "bert"])
                let world = try await ResolverLab(.file, machines[0])
                _ = try machines[1].host.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--bind-interfaces",
                    "--listen-address=192.168.60.2", "--address=/#/\(ResolverLab.elsewhere)",
                ])
                let before = "nameserver 192.168.60.2\n"
                _ = try await world.run(["sh", "-c", "printf '\(before)' >/etc/resolv.conf"])
                func isBack() async throws {
                    try await eventually("resolv.conf is as before") {
                        try await world.resolvConf == before
                    }
                }
                for signal in [SIGKILL, SIGTERM] {
                    let node = try await world.upWithDefaultIntegration()
                    try await node.waitForOutput("configured the system resolver (file)")
                    let own = try #require(try await world.machine.status().node.ipv6)
                    #expect(try await world.lookUp("alpha") == own)
                    #expect(
                        try await world.lookUp("www.example.com") == ResolverLab.elsewhere)
                    node.send(signal)
                    try await node.end(within: .seconds(20))
                    try await isBack()
                }
                let told = try await world.upWithDefaultIntegration(["--dns-integration", "off"])
                try await expectResolverUnchanged(world, told, before)
                // Simulate the state directory of an earlier release.
                _ = try await world.run(["rm", "\(world.machine.state)/defaults"])
                let old = try await world.upWithDefaultIntegration()
                try await expectResolverUnchanged(world, old, before)
                #expect(!old.output.contains("resolver"), "\(old.output)")
            }
        }

        @Test(
            "A resolver that other software manages is left unchanged",
            arguments: [
                ("# Generated by dhcpcd\\nnameserver 192.0.2.99\\n", "dhcpcd"),
                ("nameserver 127.0.0.1\\n", "a DNS server on this machine"),
            ])
        func thirdPartyResolverIsUnchanged(_ file: String, _ reason: String) async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                _ = try await world.run(["sh", "-c", "printf '\(file)' >/etc/resolv.conf"])
                let before = try await world.resolvConf
                let node = try await world.upWithDefaultIntegration()
                try await node.waitForOutput("not configuring the system resolver")
                #expect(node.output.contains(reason), "\(node.output)")
                try await expectResolverUnchanged(world, node, before)
                #expect(node.output.components(separatedBy: "not configuring").count == 2)
            }
        }

        private func expectResolverUnchanged(
            _ world: ResolverLab, _ node: LabProcess, _ before: String
        ) async throws {
            // Give the node time to change the file, if it were going to.
            try await Task.sleep(for: .seconds(2))
            #expect(try await world.resolvConf == before)
            node.send(SIGTERM)
            #expect(try await node.end(within: .seconds(20)) == 0)
        }

        /// The node must have an upstream before it captures all queries.
        @Test("The resolver is not configured until the machine has an upstream")
        func machineWithoutUpstreamsKeepsItsResolver() async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                _ = try await world.run(["sh", "-c", "echo '# nobody' >/etc/resolv.conf"])
                let node = try world.start(
                    try world.machine.upCommand + ["--no-mdns", "--dns-integration", "file"])
                try await node.waitForOutput("resolv.conf lists no upstream DNS server yet")
                #expect(try await world.resolvConf == "# nobody\n")
                // Simulate a late DHCP lease.
                _ = try await world.run([
                    "sh", "-c", "echo nameserver 192.0.2.53 >/etc/resolv.conf",
                ])
                try await node.waitForOutput("configured the system resolver (file)")
                let own = try #require(try await world.machine.status().node.ipv6)
                try await eventually("the mesh's names are found") {
                    try await world.lookUp("alpha.lab.internal") == own
                }
            }
        }

        @Test("The node picks up upstream changes in resolv.conf while running")
        func newUpstreamsAreNoticed() async throws {
            try await withMesh { mesh in
                let world = try await ResolverLab(.file, try await mesh.machine("alpha"))
                _ = try await world.run([
                    "sh", "-c", "echo nameserver 127.0.0.98 >/etc/resolv.conf",
                ])
                let node = try world.start(try world.machine.upCommand + ["--no-mdns"])
                try await world.machine.answers(node)
                let server = try #require(try await world.machine.status().node.ipv6)
                #expect(
                    try await world.machine.resolve("www.example.com", "A", at: server).code
                        == "SERVFAIL")
                _ = try await world.run([
                    "sh", "-c",
                    "echo nameserver 192.0.2.53 >/etc/new && mv /etc/new /etc/resolv.conf",
                ])
                try await eventually("the new upstream is asked") {
                    try await world.machine.resolve("other.example.com", "A", at: server).data
                        == ["192.0.2.7"]
                }
            }
        }
    }
}
