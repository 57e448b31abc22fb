import Foundation
import HostNetwork
import LinuxIO
import MeshBase
import Testing

@Suite("Remedies for the host") struct RemedyTests {
    private let nftables: String = """
        table inet filter { # handle 1
        \tchain input { # handle 1
        \t\ttype filter hook input priority filter; policy drop;
        \t}
        }
        """

    /// Runs the part of the command that saves the rule, and returns the file's new content.
    private func saved(_ text: String, at path: String, _ firewall: HostFirewall) throws -> String {
        var firewall = firewall
        firewall.savedRules[path] = text
        let command = try #require(
            firewall.remedies(for: .input(from: "evpn", policy: .never)).first)
        let saving = try #require(command.lastingLine).replacing("\(command.line) && ", with: "")
        let file = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
        try text.write(toFile: file, atomically: false, encoding: .utf8)
        defer { unlink(file) }
        try #require(saving.hasSuffix(path))
        #expect(try ChildCommand.run(["/bin/sh", "-c", saving.dropLast(path.count) + file]) == 0)
        return try String(contentsOfFile: file, encoding: .utf8)
    }

    @Test("A rule is also added to the file from which the host loads its rules")
    func savesRule() throws {
        var (nft, iptables) = (HostFirewall(), HostFirewall())
        nft.read(nftables: nftables)
        #expect(
            try saved(nftables, at: "/etc/nftables.conf", nft)
                .hasSuffix("}\ninsert rule inet filter input iifname \"evpn\" accept\n"))
        iptables.read(iptables: "-P INPUT DROP", program: "iptables")
        let file = "*filter\n:INPUT DROP [0:0]\nCOMMIT\n*nat\nCOMMIT\n"
        #expect(
            try saved(file, at: "/etc/iptables/rules.v4", iptables)
                == file.replacing("0]\n", with: "0]\n-I INPUT -i evpn -j ACCEPT\n"))
    }

    @Test("If that file is unknown, the first step lets the node maintain the rule")
    func unknownFile() {
        var firewall = HostFirewall()
        firewall.read(nftables: nftables)
        let commands = firewall.remedies(for: .input(from: "evpn", policy: .never))
        let remedy = Remedy(running: commands, nodeCanOpen: true)
        #expect(remedy.steps.count == 2 && remedy.steps.first == Remedy.openFirewall.steps.first)
    }

    @Test("Remedies reach the node from the root helper unchanged")
    func coding() throws {
        var status = HostStatus()
        let remedy = Remedy.openFirewall.or(.manual("m"), "if c").then(.shell("s"))
        status.findings = [
            Diagnostic(.kernelFeatureMissing, .note, "t", remedy: remedy)
        ]
        status.resolver = [IntegrationProblem.booting.finding]
        status.findings[0].machine = Remedy.Machine(nil, name: "a")
        let (encoder, decoder) = (JSONEncoder(), JSONDecoder())
        (encoder.userInfo, decoder.userInfo) = (Diagnostic.keepsTypes, Diagnostic.keepsTypes)
        #expect(try decoder.decode(HostStatus.self, from: encoder.encode(status)) == status)
    }

    @Test(
        "Only a strict rp_filter on a standby uplink is reported",
        arguments: [("1", "0", 1), ("0", "1", 1), ("1", "2", 0), ("0", "0", 0)])
    func standbyUplink(all: String, own: String, count: Int) throws {
        var host = try HostState.home(routes: "0.0.0.0/0 via 192.168.7.254 dev eth1")
        host.routes[host.routes.count - 1].metric = 700
        for (name, mode) in ["all": all, "eth0": "1", "eth1": own] {
            host.sysctls["net/ipv4/conf/\(name)/rp_filter"] = mode
        }
        var intent = try HostIntent.node()
        intent.ingress = IngressIntent(ranges: intent.addresses.map(\.prefix))
        let findings = try host.converge(to: intent).status.findings
        #expect(findings.count == count)
        #expect(findings.allSatisfy { $0.fix.contains("eth1/rp_filter=2 >> /etc/sysctl.d/") })
    }
}
