import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import Testing

@Suite("Kernels that lack features") struct SmallKernelTests {
    private static let jetson: Set<KernelFeature> = [
        .ipv4PolicyRouting, .ipv6PolicyRouting, .connectionTracking, .nat, .masquerading, .fib,
    ]

    private func node(routes: [String] = []) throws -> HostIntent {
        var intent = try HostIntent.node(routes: routes) { $0.pods = [try prefix("10.42.0.0/24")] }
        intent.routes = [try prefix("192.168.9.0/24")]
        intent.ingress = IngressIntent(ranges: intent.addresses.map(\.prefix))
        intent.ingress?.hasKubernetes = true
        intent.ingress?.tcpNodePorts = [30_080]
        return intent
    }

    private func host(lacking features: Set<KernelFeature>) throws -> HostState {
        var host = try HostState.home()
        host.enableIPv4Forwarding()
        host.missingFeatures = features
        return host
    }

    private func guards(_ host: HostState) -> [String] {
        host.tables.keys.filter { $0.table.contains("ingress") }.map { "\($0.family)" }.sorted()
    }

    @Test(
        "The LAN guard loads, and no change is rejected, whatever the kernel lacks",
        arguments: KernelFeature.allCases.map { [$0] } + [Array(jetson), KernelFeature.allCases])
    func noRejectedChange(features: [KernelFeature]) throws {
        var user = try node()
        user.exit = ExitIntent(path: .nowhere, blocks: true, port: 7_000)
        var router = try node(routes: ["192.168.7.0/24"])
        router.forwarding?.masquerades = false
        for intent in [try node(), try node(routes: ["192.168.7.0/24"]), router, user] {
            var host = try host(lacking: Set(features))
            let codes = try host.converge(to: intent).status.findings.map(\.code)
            #expect(!codes.contains("host-change-failed"))
            #expect(guards(host) == (features.contains(.inetTables) ? ["ip", "ip6"] : ["inet"]))
        }
    }

    @Test("A Docker host without connection tracking is confined, and has no problem")
    func statelessRules() throws {
        var (host, intent) = (try host(lacking: Self.jetson), try node())
        let status = try host.converge(to: intent).status
        #expect(!status.hasProblems && status.findings.contains { $0.text.contains("NFT_CT") })
        let inbound = try #require(host.rules("from_mesh", for: intent).first)
        #expect(inbound.contains("172.17.0.1") && inbound.hasSuffix("drop"))
        #expect(host.rules("forward", for: intent).last?.hasSuffix(#""evpn" } drop"#) == true)
        #expect(
            host.rules("nodeports", "inet", for: intent).first?.contains("192.168.1.20") == true)
        intent.forwarding?.offersExit = true
        #expect(try host.converge(to: intent).status.forwardable == [])
    }

    @Test("Without policy routing, an exit node adds no route, and the kill switch holds")
    func exitNode() throws {
        var (host, intent) = (try host(lacking: [.ipv4PolicyRouting]), try node())
        intent.exit = ExitIntent(path: .nowhere, blocks: true, port: 7_000)
        let failure = try #require(try host.converge(to: intent).status.exitFailure)
        #expect(failure.text.hasSuffix("the kernel lacks CONFIG_IP_MULTIPLE_TABLES"))
        #expect(host.routes.allSatisfy { $0.table == KernelRoute.mainTable && $0.kind == .unicast })
        #expect(host.rules("block_output", for: intent).last?.hasSuffix("drop") == true)
    }

    @Test("A table that the kernel rejects does not keep the LAN guard out")
    func separateTransactions() throws {
        var host = try host(lacking: [])
        try host.converge(to: node()) {
            guard case .loadTables(let tables) = $0 else { return nil }
            return tables.contains { $0.name.family == .ip6 } ? .other("Not supported") : nil
        }
        #expect(guards(host) == ["inet"])
    }
}
