import HostNetwork
import LinuxIO
import MeshNode
import NetAddress
import Testing

@Suite("The ingress table closes the mesh to the LAN, and nothing else") struct IngressPlanTests {
    private func node(_ edit: (inout IngressIntent) throws -> Void = { _ in }) throws -> HostIntent
    {
        var intent = try HostIntent.node { $0.pods = [try prefix("10.42.0.0/24")] }
        var ingress = IngressIntent(ranges: intent.addresses.map(\.prefix))
        try edit(&ingress)
        intent.ingress = ingress
        return intent
    }

    private func rules(_ intent: HostIntent, on host: HostState) -> [String] {
        DesiredState(intent, on: host).tables.filter { $0.name.family == .inet }.flatMap(\.chains)
            .flatMap(\.rules).map(\.text)
    }

    /// The interface that the kernel would select, policy rules included.
    private func interface(towards address: String, on host: HostState) throws -> String? {
        let target = try prefix(address)
        let tables =
            host.rules.filter { $0.isIPv4 == target.address.isIPv4 }.map(\.table) + [
                KernelRoute.mainTable
            ]
        let route = tables.compactMap { table in
            host.routes.filter { $0.table == table && $0.destination.covers(target) }.max {
                $0.destination.length < $1.destination.length
            }
        }.first
        return host.links.first { route?.uses($0.index) == true }?.name
    }

    @Test("A plain node needs no connection tracking or policy rule, and spares containers")
    func plainNode() throws {
        let (host, intent) = (try HostState.home(), try node())
        #expect(
            host.rules("addresses", "inet", for: intent).prefix(2)
                == ["saddr", "daddr"].map {
                    #"iifname { "eth0", "eth1", "wg0" } ip \#($0) { 10.1.0.0/16 } drop"#
                }[...])
        #expect(!rules(intent, on: host).contains { $0.contains(" ct ") || $0.contains("10.42.") })
        #expect(DesiredState(intent, on: host).rules == [])
    }

    @Test(
        "An announced route changes no rule, and takes no traffic from the tunnel",
        arguments: ["10.1.0.9", "fd01::9", "10.42.3.9", "192.168.9.9"],
        ["dhcp", "ra", "kernel", "boot"])
    func announcedRoute(target: String, origin: String) throws {
        var intent = try node { $0.hasKubernetes = true }
        intent.routes = [try prefix("192.168.9.0/24")]
        let pods = "10.42.3.0/24 via 10.1.0.3 dev evpn"
        var host = try HostState.home(
            routes:
                "\(pods)\n\(target) dev eth0 proto \(origin)\n10.42.0.9 dev eth0 proto \(origin)")
        #expect(rules(intent, on: host) == rules(intent, on: try .home(routes: pods)))
        try host.converge(to: intent)
        #expect(try interface(towards: target, on: host) == "evpn")
        try host.converge(to: .stopped)
        #expect(host.rules == [] && !host.routes.contains { $0.origin == .node })
    }

    @Test(
        "A LAN in the mesh's range keeps every address that the mesh does not use",
        arguments: [8, 16, 24])
    func attachedOverlap(length: Int) throws {
        var host = try HostState(links: "eth0 - 10.1.0.200/\(length)\nevpn tun", routes: "")
        let length = max(length, 16)
        let intent = try node {
            $0.overlap = RangeOverlap(
                subnets: [try prefix("10.1.0.0/\(length)")],
                addressesInUse: [try prefix("10.1.0.9").address])
        }
        try host.converge(to: node())
        try host.converge(to: intent)
        #expect(
            try ["10.1.0.1", "10.1.0.9"].map { try interface(towards: $0, on: host) } == [
                "eth0", "evpn",
            ])
        for rule in [
            "saddr { 10.1.0.9/32 }", "daddr { 10.1.0.7/32, 10.1.0.9/32 }",
            "saddr { 10.1.0.0/16 } ip saddr != { 10.1.0.0/\(length) }",
        ] {
            #expect(rules(intent, on: host).contains(#"iifname { "eth0" } ip \#(rule) drop"#))
        }
    }

    @Test(
        "A server in the mesh's range is routed outside the tunnel until the mesh uses its address",
        arguments: [
            ("10.1.0.53", "", "eth0"), ("fd01::53", "", "eth0"),
            ("10.1.0.53", "10.0.0.0/8 via 192.168.7.9 dev eth1", "eth1"),
            ("10.1.0.53", "10.1.0.0/24 via 192.168.7.9 dev eth1 proto dhcp", "eth1"),
        ])
    func outsideServer(address: String, route: String, link: String) throws {
        let server = OutsideServer(try prefix(address).address, ports: [53])
        var host = try HostState.home(routes: route)
        let status = try host.converge(to: node { $0.outsideServers = [server] }).status
        #expect(status.outsideServers == [server.address])
        #expect(try interface(towards: address, on: host) == link)
        for neighbor in ["10.1.0.54", "fd01::54"] {
            #expect(try interface(towards: neighbor, on: host) == "evpn")
        }
        try host.converge(to: node())
        #expect(try interface(towards: address, on: host) == "evpn")
    }

    @Test("Only requests to a server's ports and its replies pass the guard")
    func outsideServerRules() throws {
        let host = try HostState.home()
        let intent = try node {
            $0.outsideServers = [OutsideServer(try prefix("10.1.0.53").address, ports: [53])]
        }
        for (chain, match) in [
            ("addresses", "saddr { 10.1.0.53/32 } udp sport { 53 } ct state"),
            ("output", "daddr { 10.1.0.53/32 } udp dport { 53 } accept"),
            ("forward", "daddr { 10.1.0.53/32 } udp dport { 53 } accept"),
        ] {
            let rules = host.rules(chain, "inet", for: intent)
            #expect(rules.prefix(2).contains { $0.contains(match) }, "\(rules)")
            #expect(Array(rules.dropFirst(2)) == host.rules(chain, "inet", for: try node()))
        }
    }

    @Test("A server keeps its route through another VPN, and gets none if the host has none")
    func outsideServerRoute() throws {
        let intent = try node {
            $0.outsideServers = [OutsideServer(try prefix("10.1.0.53").address, ports: [53])]
        }
        var host = try HostState.home(routes: "0.0.0.0/0 dev wg0 table 51820")
        host.rules = [
            KernelRule(isIPv4: true, priority: 32_765, table: 51_820, mark: 1, isInverted: true)
        ]
        try host.converge(to: intent)
        #expect(host.routes.last?.destination == (try prefix("10.1.0.53")))
        #expect(try interface(towards: "10.1.0.53", on: host) == "wg0")

        host = try HostState(links: "eth0 - 192.168.1.20/24\nevpn tun", routes: "")
        #expect(try host.converge(to: intent).status.outsideServers == [])
        #expect(rules(intent, on: host) == rules(try node(), on: host))
    }

    @Test("A container's own uplink is guarded even without an address")
    func uplinkWithoutAddress() throws {
        let host = try HostState(links: "eth1 veth\nveth0a1b2c3d veth\nevpn tun", routes: "")
        #expect(rules(try node(), on: host).first?.hasPrefix(#"iifname { "eth1" } "#) == true)
    }

    @Test("A range in which the machine has no address is not guarded")
    func unusedRange() throws {
        var intent = try node()
        intent.addresses.removeFirst()
        let rules = rules(intent, on: try .home())
        #expect(!rules.isEmpty && rules.allSatisfy { $0.contains("fd01::/48") })
    }

    @Test("Frames that a bridge passes between other hosts are not filtered")
    func bridge() throws {
        let host = try HostState(
            links: "br0 bridge 192.168.1.20/24\nevpn tun",
            routes: "0.0.0.0/0 via 192.168.1.1 dev br0")
        let first = try ["addresses", "ports", "forward"].map {
            host.rules($0, "inet", for: try node()).first
        }
        #expect(
            first
                == [
                    "ip daddr { 10.1.0.7/32 } drop", "ip saddr { 10.1.0.0/16 } drop",
                    #"oifname { "br0" } accept"#,
                ].map { #"iifname { "br0" } "# + $0 })
    }

    @Test(
        "Local pods are open only where an eBPF plugin may translate NodePorts",
        arguments: [("cni0 bridge", true), ("lxcbr0 bridge", true), ("lxc1 veth", false)])
    func earlyTranslation(device: String, isClosed: Bool) throws {
        let host = try HostState(
            links: "eth0 - 192.168.1.20/24\nevpn tun\n\(device) 10.42.0.1/24", routes: "")
        let rules = rules(try node { $0.hasKubernetes = true }, on: host)
        #expect(
            rules.contains {
                $0.hasPrefix("iifname") && $0.contains("daddr") && $0.contains("10.42.0.0/24")
            } == isClosed)
    }

    @Test("Kubernetes' pods, Services, ports and VXLAN are closed, except on flannel's own device")
    func kubernetes() throws {
        var host = try HostState(
            links: "eth0 - 192.168.1.20/24\nevpn tun\nflannel.1 vxlan 10.42.0.0/32",
            routes: "10.42.3.0/24 via 10.42.3.0 dev flannel.1")
        host.links[2].lower = host.links[1].index
        let intent = try node {
            ($0.hasKubernetes, $0.closedPorts, $0.serviceRange) = (
                true, [6443], try prefix("10.43.0.0/16")
            )
        }
        for rule in [
            "ip saddr { 10.42.0.0/24, 10.42.3.0/24 }",
            "ip daddr { 10.1.0.0/16, 10.42.0.0/24, 10.42.3.0/24, 10.43.0.0/16 }",
            "ip daddr { 10.1.0.0/16 } tcp dport { 6443 }", "tcp dport { 6443 }",
            "udp dport { 8472 }",
        ] {
            #expect(rules(intent, on: host).contains(#"iifname { "eth0" } \#(rule) drop"#))
        }
    }
}
