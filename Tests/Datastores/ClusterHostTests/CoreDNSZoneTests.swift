import ClusterHost
import NetAddress
import Testing

@Suite("The mesh's zone in CoreDNS")
struct CoreDNSZoneTests {
    private static let servers: [IPAddress] = [.v4(0x0A01_0002), .v4(0x0A01_0001)]
    private static let stock: String = ".:53 {\n    forward . /etc/resolv.conf {\n    }\n}\n"
    private static let k3sStock: String = """
        .:53 {
            import /etc/coredns/custom/*.override
            forward . /etc/resolv.conf
        }
        import /etc/coredns/custom/*.server

        """

    private let zone = CoreDNSZone.kubeadm("mesh.internal")

    @Test("The zone is added once, and removed when the operator defines it")
    func addsAndRemoves() throws {
        let text = try #require(zone.update(["Corefile": Self.stock], servers: Self.servers))
        #expect(text.hasPrefix(Self.stock) && text.contains("forward . 10.1.0.1 10.1.0.2\n"))
        #expect(zone.update(["Corefile": text], servers: Self.servers) == nil)
        let own = "mesh.internal {\n}\n"
        #expect(zone.update(["Corefile": own + text], servers: Self.servers) == own + Self.stock)
        #expect(zone.object(text, version: "7")["metadata"]?["resourceVersion"] == "7")
        #expect(zone.update([:], servers: Self.servers) == nil)
    }

    @Test(
        "Text that only mentions the zone does not remove the forwarding",
        arguments: [
            "# mesh.internal is forwarded below", "# mesh.internal {\r\n# }\r",
            "a.example { # not mesh.internal {\n}", "lab.mesh.internal {\n}",
            "mymesh.internal {\n}", "mesh.internal.example {\n}", "internal {\n}",
            "mesh.internal:5353 {\n}", "tls://mesh.internal {\n}", "grpc://mesh.internal:443 {\n}",
            "a.example {\n rewrite name a.example alpha.mesh.internal\n}",
            "a.example {\n hosts {\n 192.0.2.1 mesh.internal\n }\n}",
            "a.example {\n log . \"a \\\" } # \n mesh.internal { \"\n}",
            "a.example {\n forward lab.mesh.internal 192.0.2.1\n}",
            ".:5353 {\n forward mesh.internal 192.0.2.1\n}", "a.example,\nb.example\n{\n}",
        ])
    func keepsForwarding(_ addition: String) throws {
        let text = try #require(zone.update(["Corefile": Self.stock], servers: Self.servers))
        #expect(zone.update(["Corefile": addition + "\n" + text], servers: Self.servers) == nil)
    }

    @Test(
        "No block is added where it would stop CoreDNS or override the operator's",
        arguments: [
            "mesh.internal:53 {\n}", "MESH.Internal. {\n}", "dns://mesh.internal.:53 {\n}",
            "\"mesh.internal\" {\n}", "a.example mesh.internal b.example {\n}",
            "mesh.internal, a.example {\n}", "a.example,\n mesh.internal:53\n{\n}",
            "mesh.internal# ours\n{\n}", "a.example {\n log . \"#\"\n}\nmesh.internal {\r\n}\r",
            ".:53 {\n forward mesh.internal. 192.0.2.1\n}", ".:53\nwhoami", ".:53 {",
        ])
    func yields(_ text: String) {
        #expect(zone.update(["Corefile": text + "\n"], servers: Self.servers) == nil)
    }

    @Test(
        "With K3s, only the files that CoreDNS imports count",
        arguments: [
            ("a.server", "mesh.internal {\n}", false), ("a.server", "# mesh.internal", true),
            ("a.override", "forward mesh.internal 192.0.2.1", false),
            ("a.override", "rewrite name a.example alpha.mesh.internal", true),
            ("mesh.db", "mesh.internal. IN NS alpha", true), ("a.server", "import *.server", true),
        ])
    func imports(name: String, text: String, isAdded: Bool) {
        let block = CoreDNSZone.k3s("mesh.internal").update(
            ["Corefile": Self.k3sStock, name: text], servers: Self.servers)
        #expect((block?.contains("mesh.internal:53 {") == true) == isAdded)
    }
}
