import HostNetwork
import LinuxIO
import Testing

@Suite("The reconciler converges and fails closed") struct FailClosedTests {
    private static func withoutNFT(_ change: HostChange) -> ChangeFailure? {
        if case .loadTables = change { .other("Protocol not supported") } else { nil }
    }

    private func dockerHost() throws -> HostState {
        var host = try HostState.home()
        host.firewall?.read(iptables: "-P FORWARD DROP", program: "iptables")
        host.firewall?.read(iptables: "-P FORWARD DROP", program: "ip6tables")
        return host
    }

    @Test("Both families are confined before anything forwards, and only IPv4 is opened")
    func confinesBeforeForwarding() throws {
        var host = try dockerHost()
        let changes = try host.converge(to: .node(routes: ["192.168.7.0/24"])).changes
        guard case .loadTables(let tables)? = changes.first else {
            Issue.record("the first change is \(changes.prefix(1))")
            return
        }
        #expect(tables.map(\.name.family) == [.ip, .ip6])
        #expect(host.forwarding == ["eth1", "evpn"] && !host.forwardsIPv6)
        #expect(changes.commandLines.count == 2)
        #expect(changes.commandLines.allSatisfy { $0.hasPrefix("iptables ") })
    }

    @Test("Without nftables, nothing forwards, nothing is opened and nothing is advertised")
    func missingNftDisablesForwarding() throws {
        var host = try dockerHost()
        let (changes, status) = try host.converge(
            to: .node { $0.offersExit = true }, failing: Self.withoutNFT)
        #expect(host.forwarding == [] && !host.forwardsIPv6 && changes.commandLines == [])
        #expect(status.forwardable == [])
        #expect(status.failures.map { $0.fix.contains("kernel supports nftables") } == [true])
    }

    @Test("Forwarding is turned off when flushed tables cannot be restored")
    func lostTables() throws {
        var host = try HostState.home()
        let intent = try HostIntent.node { $0.offersExit = true }
        #expect(try host.converge(to: intent).status.forwardable == [.ipv4, .ipv6])
        #expect(host.forwarding == ["eth0", "evpn"] && host.forwardsIPv6)
        host.tables = [:]
        try host.converge(to: intent, failing: Self.withoutNFT)
        #expect(host.forwarding == [] && !host.forwardsIPv6)
    }

    @Test("Tables that change and change back are not blamed on another program, but a flush is")
    func ownReloadsAreNotForeign() throws {
        var (host, watch) = (try HostState.home(), TableWatch())
        let usual = try HostIntent.node(routes: ["192.168.7.0/24"])
        let passing = try HostIntent.node { $0.offersExit = true }
        var verdicts: [Bool] = []
        for intent in [usual, passing, usual] {
            verdicts.append(watch.observe(host, desired: DesiredState(intent, on: host)))
            try host.converge(to: intent)
            watch.recordOwnChange()
            verdicts.append(watch.observe(host, desired: DesiredState(intent, on: host)))
        }
        #expect(!verdicts.contains(true))
        host.tables = [:]
        let isForeign = watch.observe(host, desired: DesiredState(passing, on: host))
        #expect(isForeign)
    }

    @Test("A family whose sysctl is read-only is not advertised, and the other one is")
    func readOnlySysctl() throws {
        var host = try HostState.home()
        let status = try host.converge(to: .node { $0.offersExit = true }) { change in
            guard case .setSysctl(let sysctl) = change else { return nil }
            return sysctl.name.hasPrefix("net/ipv6") ? .other("Read-only file system") : nil
        }.status
        #expect(status.forwardable == .ipv4)
        try #require(status.failures.count == 1)
        let fix = status.failures[0].fix
        #expect(fix.contains("eth0/accept_ra=2") && !fix.contains("/lo/"))
        #expect(fix.contains("accept_ra=2 net/ipv6/conf/all/forwarding=1 &&"))
    }

    @Test("An edited table is repaired")
    func editedTable() throws {
        var host = try HostState.home()
        let intent = try HostIntent.node(routes: ["192.168.7.0/24"])
        try host.converge(to: intent)
        #expect(try host.converge(to: intent).changes == [])
        let original = host.tables
        for name in original.keys { host.tables[name]?.comments["forward"]?.append("") }
        #expect(host.tables != original)
        try host.converge(to: intent)
        #expect(host.tables == original)
    }

    @Test("Stopping restores every sysctl before it deletes the tables")
    func removal() throws {
        let before = try HostState.home()
        var host = before
        try host.converge(to: .node(routes: ["192.168.7.0/24"]) { $0.offersExit = true })
        #expect(host.sysctls["net/ipv6/conf/eth0/accept_ra"] == "2")
        let changes = try host.converge(to: .stopped).changes
        #expect(host.sysctls == before.sysctls && host.tables == [:] && host.journal == Journal())
        let isDeletion = changes.map { if case .deleteTable = $0 { true } else { false } }
        #expect(isDeletion.drop { !$0 } == [true, true])
    }

    @Test("Forwarding stays on if Docker has enabled it meanwhile")
    func keepsForwardingEnabledByDocker() throws {
        var host = try HostState.home()
        let intent = try HostIntent.node(routes: ["192.168.7.0/24"])
        try host.converge(to: intent)
        host.enableIPv4Forwarding()
        #expect(!host.rules("forward", for: intent).contains { $0.contains("oifname !=") })
        try host.converge(to: .stopped)
        #expect(host.forwarding.count == host.links.count)
    }

    @Test("Lost addresses and routes come back, and an address of another program stays")
    func interface() throws {
        var host = try HostState.home()
        var intent = try HostIntent.node()
        intent.routes = [try prefix("192.168.9.0/24")]
        intent.retiredAddresses = [try address("10.1.0.6/16")]
        host.links[4].isUp = false
        host.links[4].addresses = [try address("10.1.0.6/16"), try address("10.1.9.9/32")]
        try host.converge(to: intent)
        #expect(host.links[4].isUp)
        #expect(host.links[4].addresses == [try address("10.1.9.9/32")] + intent.addresses)
        #expect(host.routes.filter { $0.origin == .node }.map(\.destination) == intent.routes)
        intent.routes = []
        try host.converge(to: intent)
        #expect(!host.routes.contains { $0.origin == .node })
        host.routes.removeAll { $0.uses(6) }
        try host.converge(to: intent)
        #expect(
            host.routes.filter { $0.uses(6) }.map(\.destination) == intent.addresses.map(\.prefix))
    }

    @Test("An accepted route that the kernel rejects is a problem of the routes")
    func rejectedRoute() throws {
        var host = try HostState.home()
        var intent = try HostIntent.node()
        intent.routes = [try prefix("192.168.9.0/24")]
        let status = try host.converge(to: intent) {
            if case .addRoute = $0 { .duplicate } else { nil }
        }.status
        #expect(status.failures.map(\.section) == ["routes"])
    }

    @Test("A host that rejects the IPv6 address is reported to the node", arguments: [true, false])
    func withoutIPv6(hasKernelSupport: Bool) throws {
        var host = try HostState.home()
        let intent = try HostIntent.node()
        var working = host
        #expect(try !working.converge(to: intent).status.lacksIPv6)
        host.sysctls["net/ipv6/conf/evpn/disable_ipv6"] = "1"
        if !hasKernelSupport { host.sysctls = host.sysctls.filter { !$0.key.contains("ipv6") } }
        let status = try host.converge(to: intent) {
            if case .addAddress(let address, _) = $0, !address.ip.isIPv4 {
                .other("No Access")
            } else {
                nil
            }
        }.status
        #expect(status.lacksIPv6)
        let note = try #require(status.findings.first { $0.text.contains("IPv6 is disabled") })
        #expect(note.remedy.text.contains(hasKernelSupport ? "sysctl" : "ipv6.disable=1"))
    }

    @Test("A rejected change is reported with its cause")
    func causes() throws {
        func problems(_ route: String, _ failure: ChangeFailure, disabled: String = "0") throws
            -> [String]
        {
            var host = try HostState.home()
            host.sysctls["net/ipv6/conf/evpn/disable_ipv6"] = disabled
            var intent = HostIntent(interface: "evpn")
            intent.routes = [try prefix(route)]
            return try host.converge(to: intent) { _ in failure }.status.failures.map(\.text)
        }
        #expect(
            try problems("192.168.7.0/24", .duplicate) == [
                "cannot add a route to 192.168.7.0/24: eth1 already has a route to that network"
            ])
        #expect(
            try problems("10.9.0.0/16", .missingCapability).first?.contains("CAP_NET_ADMIN") == true
        )
        #expect(
            try problems("fd09::/64", .other("No Access"), disabled: "1").first?
                .contains("IPv6 is disabled") == true)
    }
}
