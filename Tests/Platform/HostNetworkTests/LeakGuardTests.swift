import HostNetwork
import LinuxIO
import MeshBase
import MeshNode
import NetAddress
import Testing

@Suite("Mesh traffic never follows the default route") struct LeakGuardTests {
    private func protection() throws -> HostProtection {
        var protection = HostProtection()
        protection.networks.ranges = [try prefix("10.1.0.0/16")]
        protection.networks.subnets = [try prefix("192.168.9.0/24")]
        protection.networks.serviceRange = try prefix("10.43.0.0/16")
        protection.zone = "mesh.internal"
        return protection
    }

    private func unreachable(_ host: HostState) -> [String] {
        host.routes.filter { $0.kind == .unreachable && $0.table == KernelRoute.mainTable }
            .map(\.destination).sorted().map(\.description)
    }

    private func user() throws -> HostIntent {
        var intent = try HostIntent.node()
        let exit = try prefix("10.1.0.2").address
        intent.exit = ExitIntent(path: .mesh([.ipv4], exit: [exit]), blocks: true, port: 7_000)
        intent.exit?.directDNSServers = []
        return intent
    }

    @Test("A stopped node keeps only what its lasting settings require")
    func lastingSettings() throws {
        var host = try HostState.home()
        var settings = LastingSettings()
        settings.isInstalled = true
        settings.acceptedNetworks = [try prefix("192.168.0.0/16")]
        try host.converge(to: HostIntent(stopped: "evpn", protection(), settings, isBoot: true))
        #expect(unreachable(host) == ["10.1.0.0/16", "10.43.0.0/16", "192.168.9.0/24"])
        #expect(host.tables.keys.contains { $0.table == "edgevpn-zone-evpn" })

        settings.isInstalled = false
        try host.converge(to: HostIntent(stopped: "evpn", protection(), settings))
        #expect(unreachable(host) == ["192.168.9.0/24"] && host.tables.isEmpty)
        #expect(try host.converge(to: HostIntent(interface: "second")).changes == [])
        try host.converge(to: HostIntent(stopped: "evpn", protection(), LastingSettings()))
        #expect(unreachable(host) == [])
    }

    @Test("A DNS server in the mesh's range stays reachable while the node is stopped")
    func outsideServer() throws {
        var (protection, settings) = (try protection(), LastingSettings())
        protection.outsideServers = [try prefix("10.1.0.53").address]
        settings.isInstalled = true
        let networks = HostIntent(stopped: "evpn", protection, settings).unreachable
        let (server, member) = (try prefix("10.1.0.53"), try prefix("10.1.0.52"))
        #expect(!networks.cover(server) && networks.cover(member))
    }

    @Test("The kill switch of a boot blocks DNS, and spares private networks that appear later")
    func killSwitchAtBoot() throws {
        var host = try HostState(links: "eth0 -", routes: "")
        var settings = LastingSettings()
        settings.hasKillSwitch = true
        let intent = HostIntent(stopped: "evpn", HostProtection(), settings, isBoot: true)
        try host.converge(to: intent)
        #expect(host.rules.contains { $0.ignoresDefaultRoute })
        let block = try #require(host.rules("block_output", for: intent).last)
        #expect(block.contains("192.168.0.0/16") && block.hasSuffix("drop"))
        #expect(host.rules("redirect_dns", for: intent).last == "tcp dport { 53 } drop")
        try host.converge(to: .stopped)
        #expect(host.rules == [] && host.routes == [])
    }

    @Test("A subnet without a router goes neither to the exit node nor to a route from DHCP")
    func orphanedSubnet() throws {
        var intent = try user()
        intent.ingress = IngressIntent(ranges: intent.addresses.map(\.prefix))
        intent.protection = try protection()
        intent.unreachable = intent.protection.networks.all
        let subnet = try prefix("192.168.9.0/24")
        for routes in ["", "192.168.9.0/25 via 192.168.1.1 dev eth0 proto dhcp"] {
            var host = try HostState.home(routes: routes)
            try host.converge(to: intent)
            let blocks = host.routes.filter { $0.destination == subnet && $0.kind == .unreachable }
            #expect(blocks.count == (routes.isEmpty ? 2 : 3))
        }
    }

    @Test(
        "A public range bypasses the exit node only if it is static and site-sized",
        arguments: [
            ("45.0.0.50/8", false, false), ("45.20.0.50/24", true, false),
            ("45.20.0.50/24", false, true), ("2001:db8:5::50/64", true, false),
            ("172.16.5.50/12", true, true),
        ] as [(String, Bool, Bool)])
    func publicRange(text: String, isLeased: Bool, isDirect: Bool) throws {
        var host = try HostState(
            links: "eth0 - 192.168.1.20/24 \(text)\nevpn tun",
            routes: "0.0.0.0/0 via 192.168.1.1 dev eth0 proto dhcp")
        let assigned = try address(text)
        if isLeased { host.leases = [assigned] }
        try host.converge(to: user())
        let direct = host.routes.filter { $0.kind == .throw }.map(\.destination)
        #expect(direct.cover(assigned.prefix) == isDirect)
    }

    @Test("Containers' queries to the LAN go to the exit node, and are dropped without one")
    func containerDNS() throws {
        let host = try HostState.home()
        var intent = try user()
        let rules = host.rules("redirect_forwarded_dns", for: intent)
        #expect(rules.contains { $0.contains("192.168.1.0/24") && $0.hasSuffix("to 10.1.0.2") })
        intent.exit?.path = .nowhere
        #expect(host.rules("redirect_forwarded_dns", for: intent).last?.hasSuffix("drop") == true)
    }

    @Test(
        "A subnet that passes only ARP fails if its host has responded to pings",
        arguments: [true, false])
    func pings(hasResponded: Bool) throws {
        let lan = try prefix("192.168.7.0/24")
        let subnets = [SubnetWatch.Subnet(advertised: lan, interfaces: [3], nextHops: [lan])]
        let printer = try prefix("192.168.7.9").address
        let entry = Neighbor(Neighbor.Key(printer, interface: 3), .resolved)
        var watch = SubnetWatch()
        for second in 0...12 {
            let replies: Set<IPAddress> = hasResponded && second == 1 ? [printer] : []
            _ = watch.observe([entry], replies: replies, in: subnets, at: .zero + .seconds(second))
        }
        #expect(watch.unresponsive == (hasResponded ? [lan] : []))
    }

    @Test("A subnet fails after its known host has stopped responding, and recovers with it")
    func subnetWatch() throws {
        let lan = try prefix("192.168.7.0/24")
        let subnets = [SubnetWatch.Subnet(advertised: lan, interfaces: [3], nextHops: [lan])]
        let printer = Neighbor.Key(try prefix("192.168.7.9").address, interface: 3)
        var watch = SubnetWatch()
        func observe(_ neighbors: [Neighbor], at seconds: Int) -> [Neighbor.Key] {
            watch.observe(neighbors, in: subnets, at: .zero + .seconds(seconds)).map(\.key)
        }
        // Silence alone proves nothing.
        #expect(observe([], at: 0) + observe([], at: 60) == [] && watch.unresponsive == [])
        var entry = Neighbor(printer, .resolved)
        #expect(observe([entry], at: 61) == [])
        entry.sinceConfirmation = .seconds(3)
        #expect(observe([entry], at: 64) == [printer])
        #expect(observe([Neighbor(printer, .failed)], at: 67) == [printer])
        #expect(watch.unresponsive == [])
        _ = observe([Neighbor(printer, .resolving)], at: 70)
        #expect(watch.unresponsive == [lan])
        _ = observe([Neighbor(printer, .resolved)], at: 71)
        #expect(watch.unresponsive == [])
    }
}
