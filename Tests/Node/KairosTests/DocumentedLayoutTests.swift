import Bootstrap
import ClusterModel
import Configuration
import Kairos
import MeshBase
import MeshNode
import Testing

/// The combinations of `p2p` keys in Kairos' examples, installation guide and reference.
@Suite("Documented Kairos layouts")
struct DocumentedLayoutTests {
    struct Layout: Sendable {
        var p2p: String
        var otherSections = ""
        var options: [NodeOption: String] = [:]
        /// `nil` without a cluster.
        var servers: Int? = 1
        /// The keys that get a warning.
        var warnings: [String] = []
    }

    private static let ha = "auto: {enable: true, ha: {enable: true, master_nodes: 2}}"
    private static let noVPN = "vpn: {create: false, use: false}"
    private static let kubeVIP = "kubevip: {eip: 192.0.2.9, enable: true, interface: eth0}"

    static let accepted: [Layout] = [
        Layout(p2p: "role: ''"),
        Layout(p2p: "disable_dht: true", options: [.dht: "off"]),
        Layout(
            p2p: "disable_dht: true", otherSections: "k3s: {embedded_registry: true}",
            options: [.dht: "off"]),
        Layout(p2p: "role: master, disable_dht: true", options: [.role: "server", .dht: "off"]),
        Layout(p2p: "role: worker, network_id: dev", options: [.role: "agent"]),
        Layout(p2p: "auto: {enable: false}", servers: nil),
        Layout(p2p: ha, servers: 3),
        Layout(p2p: "auto: {ha: {enable: true, master_nodes: 2}}", servers: 3),
        Layout(p2p: noVPN, otherSections: kubeVIP, warnings: ["vpn.create", "kubevip.eip"]),
        Layout(
            p2p: "\(ha), \(noVPN)", otherSections: kubeVIP, servers: 3,
            warnings: ["vpn.create", "kubevip.eip"]),
        Layout(
            p2p:
                "dns: true, vpn: {env: {DNSFORWARD: 'false', DNSCACHESIZE: '200', DNSFORWARDSERVER: '192.0.2.1:53'}}",
            options: [.dnsIntegration: "auto", .dnsUpstream: "192.0.2.1:53"],
            warnings: ["DNSFORWARD", "DNSCACHESIZE"]),
        Layout(
            p2p:
                "vpn: {env: {DHCP: 'true', EDGEVPNDHT: 'false', EDGEVPNMAXCONNS: '200', ADDRESS: 10.2.0.30/24}}",
            options: [.dht: "off"], warnings: ["EDGEVPNMAXCONNS", "ADDRESS"]),
        Layout(p2p: "vpn: {env: {ADDRESS: 10.2.0.30/24}}", warnings: ["ADDRESS"]),
        Layout(
            p2p: "vpn: {env: {DHCP: 'false', ADDRESS: 10.2.0.30/24}}",
            options: [.address: "10.2.0.30/24"]),
    ]

    private func translate(_ layout: Layout) throws -> KairosSettings {
        let text = "p2p: {network_token: \(networkToken), \(layout.p2p)}\n\(layout.otherSections)"
        return try KairosSettings(
            try CloudConfig([CloudConfigFile(name: "f", text: text)]),
            on: KairosMachine(hasK3s: true, hasK0s: false, hasAgent: true))
    }

    @Test(
        "A supported layout gives valid options and only the expected warnings", arguments: accepted
    )
    func acceptsLayout(_ layout: Layout) throws {
        let settings = try translate(layout)
        var expected = layout.options.mapValues { [$0] }
        if layout.servers != nil { expected[.cluster] = ["k3s"] }
        let found = settings.options.mapValues(\.values)
        #expect(found == expected)
        #expect(settings.token?.policy?.servers == layout.servers)
        let warnings = settings.warnings.map(\.message)
        #expect(warnings.count == layout.warnings.count, "\(warnings)")
        for key in layout.warnings { #expect(warnings.joined().contains(key)) }
        var sources = ConfigSources()
        sources.presets = settings.options
        _ = try DaemonOptions.resolve(
            sources, machineHostname: "box", datastores: [DatastoreKind("k3s")])
    }

    @Test(
        "An unsupported layout is rejected with the reason",
        arguments: [
            ("auto: {ha: {enable: true, master_nodes: 2, external_db: x}}", "external database"),
            ("auto: {ha: {master_nodes: 1}}", "use 2 for 3 servers"),
        ])
    func rejectsLayout(p2p: String, reason: String) throws {
        let error = try #require(throws: ConfigErrors.self) { _ = try translate(Layout(p2p: p2p)) }
        #expect(error.problems.count == 1 && "\(error.problems)".contains(reason))
    }
}
