import HostNetwork
import NetAddress
import Testing

@Suite("A router forwards exactly what was requested") struct ForwardingPlanTests {
    /// The destinations that the exit rule of a family excludes.
    private func closed(_ family: String, on host: HostState) throws -> [IPPrefix] {
        let rules = host.rules("forward", family, for: try .node { $0.offersExit = true })
        let rule = try #require(rules.first { $0.contains("daddr !=") })
        let set = try #require(
            rule.split(separator: "daddr != {").last?.split(separator: "}").first)
        return try set.split(separator: ",").map { try prefix($0.filter { $0 != " " }) }
    }

    @Test("A masquerading router accepts peers for its subnet and nothing else")
    func masquerading() throws {
        let intent = try HostIntent.node(routes: ["192.168.7.0/24"]) {
            $0.pods = [try prefix("10.42.0.0/24")]
        }
        // The uplink's announcement must have no effect.
        let host = try HostState.home(routes: "192.168.7.0/25 via 192.168.1.1 dev eth0 proto dhcp")
        let clamp = "tcp flags & (syn | rst) == syn tcp option maxseg size set rt mtu"
        #expect(
            host.rules("forward", for: intent) == [
                #"iifname { "evpn" } \#(clamp)"#, #"oifname { "evpn" } \#(clamp)"#,
                "ct state established,related accept",
                #"iifname { "eth1" } oifname != { "evpn" } drop"#,
                "ct status dnat accept",
                #"iifname { "evpn" } oifname { "eth1" } ip daddr { 192.168.7.0/24 } accept"#,
                #"iifname { "evpn" } ip daddr { 10.42.0.0/24 } accept"#,
                #"iifname { "evpn" } drop"#,
                #"iifname { "eth0", "eth1", "wg0" } oifname { "evpn" } drop"#,
            ])
        #expect(
            host.rules("postrouting", for: intent) == [
                #"iifname { "evpn" } ip daddr { 192.168.7.0/24 } masquerade"#
            ])
    }

    @Test("Without masquerading, only the subnet enters the mesh, and the exit still masquerades")
    func siteToSite() throws {
        let intent = try HostIntent.node(routes: ["192.168.7.0/24"]) {
            ($0.masquerades, $0.offersExit) = (false, true)
        }
        let host = try HostState.home()
        #expect(
            host.rules("forward", for: intent).filter { $0.contains("saddr") } == [
                #"iifname { "eth1" } oifname { "evpn" } ip saddr { 192.168.7.0/24 } accept"#
            ])
        let verdicts = host.rules("postrouting", for: intent).map { $0.split(separator: " ").last }
        #expect(verdicts == ["accept", "masquerade"])
    }

    @Test("A node that only Docker makes forward keeps its neighbours out of the mesh")
    func plainNode() throws {
        var host = try HostState.home()
        #expect(DesiredState(try .node(), on: host).tables == [])
        host.enableIPv4Forwarding()
        #expect(
            host.rules("forward", for: try .node()).last
                == #"iifname { "eth0", "eth1", "wg0" } oifname { "evpn" } drop"#)
    }

    @Test(
        "An exit node excludes metadata services, special ranges and its own networks",
        arguments: [
            "169.254.169.254", "168.63.129.16", "100.100.100.200", "192.0.0.192", "198.19.0.1",
            "10.9.9.9", "224.0.0.1", "198.51.100.9", "203.0.113.9", "2001:db8:aa:1::9",
            "2001:db8:aa:ff::9", "fd00:ec2::254", "64:ff9b::a9fe:a9fe", "64:ff9b::c633:6409",
            "2002:c0a8:101::1",
        ])
    func exclusions(target: String) throws {
        let host = try HostState.home(
            routes: """
                198.51.100.0/24 dev eth1 proto kernel
                203.0.113.0/24 via 192.168.7.9 dev eth1 proto dhcp
                2001:db8:aa::/56 via fe80::1 dev eth0 proto ra
                """)
        let network = try prefix(target)
        let closed = try closed(network.address.isIPv4 ? "ip" : "ip6", on: host)
        #expect(closed.contains { $0.covers(network) })
    }

    @Test(
        "An exit node forwards through any uplink, and keeps the Internet open",
        arguments: [
            "0.0.0.0/1 dev wg0\n128.0.0.0/1 dev wg0", "0.0.0.0/0 dev wg0 table 51820",
            "8.0.0.0/8 dev wg0\n8.8.8.8/32 via 192.168.1.1 dev eth0 proto dhcp",
        ])
    func uplinks(routes: String) throws {
        var host = try HostState.home(routes: routes)
        #expect(try !closed("ip", on: host).contains { $0.covers(try prefix("8.8.8.8")) })
        try host.converge(to: .node { $0.offersExit = true })
        #expect(host.forwarding == ["eth0", "wg0", "evpn"])
    }

    @Test(
        "An exit node reports a closed public subnet until a route advertises it",
        arguments: [
            ("203.0.113.2/24", false, true), ("203.0.113.2/24", true, false),
            ("203.0.113.2/30", false, false), ("100.64.0.2/24", false, false),
        ])
    func closedPublicSubnet(address: String, isAdvertised: Bool, isReported: Bool) throws {
        var host = try HostState(
            links: "eth0 - \(address)\nevpn tun", routes: "0.0.0.0/0 dev eth0")
        let intent = try HostIntent.node(routes: isAdvertised ? ["203.0.113.0/24"] : []) {
            $0.offersExit = true
        }
        let findings = try host.converge(to: intent).status.findings
        let fixes = findings.filter { $0.code == "exit-closed-subnet" }.map(\.fix)
        #expect(
            fixes.map { $0.contains("--add --route 203.0.113.0/24") } == (isReported ? [true] : []))
    }

    @Test(
        "A subnet behind several cards is forwarded on all of them, and forwarding follows a move")
    func severalCards() throws {
        var host = try HostState.home(routes: "192.168.7.128/25 dev wg0")
        let intent = try HostIntent.node(routes: ["192.168.7.0/24"])
        try host.converge(to: intent)
        #expect(host.forwarding == ["eth1", "wg0", "evpn"])
        host.routes.removeAll { $0.uses(5) }
        try host.converge(to: intent)
        #expect(host.forwarding == ["eth1", "evpn"])
    }

    @Test("IPv6 forwarding does not join the machine's other networks")
    func ipv6Isolation() throws {
        var host = try HostState.home()
        let intent = try HostIntent.node { $0.offersExit = true }
        try host.converge(to: intent)
        #expect(
            host.rules("forward", "ip6", for: intent).contains(
                #"iifname { "eth0", "eth1", "wg0" } oifname != { "evpn" } drop"#))
    }

    @Test("A mapped subnet is reached only under its advertised prefix")
    func oneToOneNAT() throws {
        let intent = try HostIntent.node {
            $0.subnets = [
                PrefixMapping(
                    lan: try prefix("192.168.7.0/24"), advertised: try prefix("10.201.7.0/24"))
            ]
        }
        let host = try HostState.home()
        #expect(
            host.rules("prerouting", for: intent) == [
                #"iifname { "evpn" } ip daddr { 10.201.7.0/24 } "#
                    + "dnat to ip daddr & 0.0.0.255 | 192.168.7.0"
            ])
        #expect(!host.rules("forward", for: intent).contains { $0.contains("192.168.7.0/24") })
    }

    @Test("Hosts of a mapped IPv6 subnet appear in the mesh under the advertised prefix")
    func oneToOneNATOutbound() throws {
        let intent = try HostIntent.node {
            $0.subnets = [
                PrefixMapping(lan: try prefix("fd07::/64"), advertised: try prefix("fd21::/64"))
            ]
        }
        #expect(
            try HostState.home().rules("postrouting", "ip6", for: intent).first
                == #"oifname { "evpn" } ip6 saddr { fd07::/64 } ip6 daddr { fd01::/48 } "#
                + "snat to ip6 saddr & ::ffff:ffff:ffff:ffff | fd21::")
    }

    @Test("A missing route and an exit node without DNS are reported")
    func findings() throws {
        var host = try HostState.home()
        host.routes.removeAll { $0.uses(3) }
        let intent = try HostIntent.node(routes: ["192.168.7.0/24"]) {
            ($0.offersExit, $0.servesDNS) = (true, false)
        }
        let findings = try host.converge(to: intent).status.findings
        #expect(findings.map(\.isProblem) == [true, false])
        #expect(findings.first?.fix == "run `ip route add 192.168.7.0/24 dev eth1`")
        #expect(findings.last?.text.contains("no DNS") == true)
    }
}
