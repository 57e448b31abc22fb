import AccessPolicy
import DNS
import MeshBase
import MeshNode
import NetAddress
import PolicyFile
import Testing

@Suite("The destinations of access explain")
struct DestinationTests {
    private let explainer: AccessExplainer

    /// `web` and `db` share an address. Another load balancer serves `old` at alpha's address.
    init() throws {
        let (shared, alpha) = (IPAddress.v4(0x0A01_0050), IPAddress.v4(0x0A01_0002))
        let zone = try #require(DNSName("mesh.internal"))
        var roster = Site.roster
        let items: [(String, MeshService.Kind, IPAddress)] = [
            ("web", .balanced, shared), ("db", .balanced, shared), ("old", .external, alpha),
        ]
        for (name, kind, address) in items {
            var service = MeshService(kind: kind, namespace: "n", name: name)
            service.prefixes = [IPPrefix(host: address)]
            roster.services.append(service)
        }
        let prefix = IPPrefix(host: shared)
        roster.directory.services = [
            .init(name: "svc/n/web", prefix: prefix, ports: [.tcp(80...80)], isLocal: false),
            .init(name: "svc/n/db", prefix: prefix, ports: [.tcp(81...81)], isLocal: false),
        ]
        var reserved = ReservedNames()
        reserved.reserve(
            try #require(DNSName("stray.mesh.internal")), in: zone, for: "svc/n/web")
        roster.zone = NameTable(
            zone: zone, nameServer: "laptop", serial: 1, prefixes: [],
            hosts: ["shop", "stray", "web.n.svc", "*.apps"].map {
                HostEntry(name: $0, addresses: [shared])
            } + [HostEntry(name: "old.n.svc", addresses: [alpha])], reserved: reserved)
        let policy = try parse("rules: [{from: probe, to: [svc/n/web, svc/n/old], allow: all}]")
        explainer = AccessExplainer(AccessEvaluator(policy.policy), roster: roster)
    }

    private func explain(_ destination: String, port: UInt16 = 80) throws -> AccessExplanation {
        explainer.explain(
            from: try explainer.parties(named: "probe"),
            to: try explainer.destinations(named: destination, zone: "mesh.internal"),
            .tcp(port...port))
    }

    @Test(
        "Every name of a Service gets the verdict of its address and port",
        arguments: [
            "svc/n/web", "shop", "Shop.mesh.internal.", "web.n.svc.mesh.internal", "stray",
            "wiki.apps.mesh.internal", "10.1.0.80",
        ])
    func names(name: String) throws {
        #expect(try explain(name).rule == 1)
        let sibling = try explain(name, port: 81)
        #expect(!sibling.isAllowed && sibling.fix?.contains("svc/n/db") == true)
        #expect(try !explain(name, port: 82).isAllowed)
    }

    @Test(
        "A svc/ rule does not allow a Service at a machine's address",
        arguments: ["svc/n/old", "old.n.svc.mesh.internal"])
    func otherBalancer(name: String) throws {
        let explanation = try explain(name)
        #expect(!explanation.isAllowed && explanation.fix?.contains("alpha") == true)
    }

    @Test("A name without an address is an error", arguments: ["svc/n/none", "none"])
    func unknown(name: String) {
        #expect(throws: (any Error).self) { try explain(name) }
    }
}
