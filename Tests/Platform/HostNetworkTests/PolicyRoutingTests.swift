import HostNetwork
import LinuxIO
import MeshNode
import NetAddress
import Testing

@Suite("Internet traffic goes to the exit node or the tunnel") struct PolicyRoutingTests {
    private func user(_ path: InternetPath = .mesh([.ipv4, .ipv6], exit: [])) throws -> HostIntent {
        var intent = try HostIntent.node()
        intent.exit = ExitIntent(path: path, blocks: true, port: 7_000)
        intent.exit?.directDNSServers = []
        return intent
    }

    private func exceptions(_ host: HostState) -> [String] {
        host.routes.filter { $0.kind == .throw }.map(\.destination).sorted().map(\.description)
    }

    @Test("Only local networks bypass the exit node, whatever DHCP announces")
    func localNetworks() throws {
        var host = try HostState.home(
            routes: """
                0.0.0.0/1 via 192.168.1.1 dev eth0 proto dhcp
                128.0.0.0/1 dev wg0
                8.0.0.0/8 via 192.168.1.1 dev eth0
                203.0.113.9/32 via 192.168.1.1 dev eth0 proto dhcp
                2001:db8:9::/48 via fe80::1 dev eth0 proto ra
                172.20.0.0/16 via 192.168.1.1 dev eth0 proto dhcp
                198.51.100.7/32 via 192.168.1.1 dev eth0
                """)
        let status = try host.converge(to: user()).status
        #expect(
            exceptions(host) == [
                "172.17.0.0/16", "172.20.0.0/16", "192.168.1.0/24", "192.168.7.0/24",
                "198.51.100.7/32", "2001:db8:aa:1::/64", "fe80::/64",
            ])
        #expect(status.findings.map(\.text).joined().contains("198.51.100.7/32 past the exit node"))
    }

    @Test("The kill switch is both a route and a firewall rule in each family")
    func killSwitch() throws {
        var host = try HostState.home()
        var intent = try user(.nowhere)
        try host.converge(to: intent)
        #expect(host.routes.count { $0.kind == .unreachable } == 2)
        let intoMesh = host.routes.filter {
            $0.table != KernelRoute.mainTable && $0.kind == .unicast
        }
        #expect(intoMesh.map(\.destination.description) == ["0.0.0.0/0", "fd01::/48"])
        for family in ["ip", "ip6"] {
            for chain in ["block_output", "block_forward"] {
                let rule = try #require(host.rules(chain, family, for: intent).last)
                #expect(rule.hasPrefix(#"oifname != { "evpn", "lo" } "#) && rule.hasSuffix(" drop"))
            }
        }
        intent.exit?.blocks = false
        #expect(host.rules("block_output", for: intent) == [])
    }

    @Test("Only packets for this machine are marked as the tunnel's own")
    func marks() throws {
        var intent = try user()
        intent.exit?.listensTLS = true
        let rules = try HostState.home().rules("mark_peers", for: intent)
        #expect(rules.count == 2 && rules.allSatisfy { $0.contains("fib daddr type local") })
        #expect(rules.last?.contains("tcp dport { 443, 7000 }") == true)
        // A reverse path rule in iptables' raw table, at -300, must see the mark.
        let chains = DesiredState(intent, on: try HostState.home()).tables.flatMap(\.chains)
        #expect(chains.filter { $0.name == "mark_peers" }.allSatisfy { $0.priority < -300 })
    }

    @Test("Inbound connections are marked, so that their replies leave directly")
    func inboundConnections() throws {
        var host = try HostState.home()
        let intent = try user()
        try host.converge(to: intent)
        for name in ["ipv4/tcp_fwmark_accept", "ipv4/fwmark_reflect", "ipv6/fwmark_reflect"] {
            #expect(host.sysctls["net/\(name)"] == "1")
        }
        for family in ["ip", "ip6"] {
            let rules = host.rules("mark_inbound", family, for: intent)
            let inbound = #"iifname != { "evpn", "lo" } fib daddr type local"#
            #expect(rules.count == 1 && rules.allSatisfy { $0.hasPrefix(inbound) })
            #expect(rules.last?.contains("ct state new") == true)
            let forwarded = host.rules("block_forward", family, for: intent).first
            #expect(forwarded?.hasSuffix("== 8278 accept") == true)
        }
    }

    @Test(
        "A container that cannot set the sysctls for replies still uses its exit node",
        arguments: [("fwmark", "TCP connections"), ("fwmark_reflect", "pings")])
    func readOnlySysctl(name: String, traffic: String) throws {
        var host = try HostState.home()
        let status = try host.converge(to: user()) {
            guard case .setSysctl(let sysctl) = $0 else { return nil }
            return sysctl.name.contains(name) ? .other("Read-only") : nil
        }.status
        #expect(!status.hasProblems)
        let notes = status.findings.filter { $0.code == "inbound-tcp-blocked" }
        #expect(notes.count == 1 && notes.allSatisfy { $0.text.hasPrefix(traffic) })
    }

    @Test("DNS queries are redirected to the node, except those to servers that the operator chose")
    func dns() throws {
        let host = try HostState.home()
        var intent = try user()
        intent.exit?.directDNSServers = [try prefix("192.168.7.53").address]
        #expect(
            host.rules("redirect_dns", for: intent).suffix(3) == [
                "ip daddr { 192.168.7.53/32 } accept", "udp dport { 53 } dnat to 10.1.0.7",
                "tcp dport { 53 } dnat to 10.1.0.7",
            ])
        #expect(
            host.rules("redirect_dns", "ip6", for: intent).last
                == "tcp dport { 53 } dnat to fd01::7")
        intent.exit?.directDNSServers = nil
        #expect(host.rules("redirect_dns", for: intent) == [])
    }

    @Test("Hosts behind the machine use the exit node, and neighbours on the uplink do not")
    func downlinks() throws {
        var host = try HostState.home()
        host.enableIPv4Forwarding()
        let intent = try user()
        try host.converge(to: intent)
        #expect(
            host.rules("forward", for: intent).suffix(2).first
                == #"iifname { "eth1", "wg0" } oifname { "evpn" } ip daddr != { 10.1.0.0/16 } accept"#
        )
        #expect(host.rules("to_exit", for: intent).first?.hasSuffix("masquerade") == true)
    }

    @Test("Another VPN's own packets keep their way out")
    func otherVPN() throws {
        var host = try HostState.home()
        host.rules = [
            KernelRule(
                isIPv4: true, priority: 32_765, table: 51_820, mark: 51_820, isInverted: true,
                origin: .init(number: 0))
        ]
        let intent = try user()
        try host.converge(to: intent)
        #expect(host.rules.contains { $0.mark == 51_820 && $0.table == KernelRoute.mainTable })
        #expect(
            host.rules("block_output", for: intent).contains { $0.hasSuffix("== 51820 accept") })
        try host.converge(to: .stopped)
        #expect(host.rules.map(\.priority) == [32_765])
        #expect(host.sysctls["net/ipv4/conf/all/src_valid_mark"] == "1")
    }

    @Test(
        "A transparent proxy is reported until its rule is first and its table omits the LAN",
        arguments: [
            (32_765, .max, true, true), (32_099, .max, false, true), (32_099, .max, true, false),
            (9, 0xf00, false, false),
        ] as [(UInt32, UInt32, Bool, Bool)])
    func transparentProxy(priority: UInt32, mask: UInt32, omitsLAN: Bool, isReported: Bool) throws {
        var host = try HostState.home()
        host.enableIPv4Forwarding()
        let other = KernelRoute.Origin(number: 3)
        host.rules = [
            KernelRule(
                isIPv4: true, priority: priority, table: 100, mark: 0x200, markMask: mask,
                origin: other)
        ]
        host.routes.append(
            KernelRoute(try prefix("0.0.0.0/0"), kind: .local, table: 100, origin: other))
        if omitsLAN {
            host.routes += host.links.flatMap(\.addresses).map {
                KernelRoute($0.prefix, kind: .throw, table: 100, origin: other)
            }
        }
        let findings = try host.converge(to: user()).status.findings
        #expect(findings.contains { $0.code == "exit-policy-rule" } == isReported)
    }

    @Test("A node removes its own leftovers, but not the rules of a second node")
    func ownership() throws {
        let before = try HostState.home()
        var host = before
        try host.converge(to: user())
        var other = host
        (other.journal, other.tables) = (Journal(), [:])
        #expect(try other.converge(to: HostIntent(interface: "second")).changes == [])
        try host.converge(to: .stopped)
        #expect(host.rules == [] && host.tables == [:] && host.sysctls == before.sysctls)
        #expect(host.routes.allSatisfy { $0.table == KernelRoute.mainTable })
    }

    @Test("A full tunnel's rules keep their order when one of them is restored")
    func tunnel() throws {
        var host = try HostState.home()
        var intent = HostIntent(interface: "evpn")
        intent.tunnel = TunnelIntent(
            routes: [try prefix("0.0.0.0/0")], table: 51_820, hasRules: true)
        try host.converge(to: intent)
        let rules = host.rules
        #expect(rules.map(\.table) == [KernelRoute.mainTable, 51_820])
        for lost in rules.indices {
            host.rules.remove(at: lost)
            try host.converge(to: intent)
            #expect(host.rules == rules)
        }
    }
}
