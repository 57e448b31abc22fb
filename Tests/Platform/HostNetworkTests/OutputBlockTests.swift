import HostNetwork
import MeshBase
import Testing

@Suite("A host firewall that drops outbound traffic") struct OutputBlockTests {
    private let strict: String = """
        -P OUTPUT DROP
        -A OUTPUT -o lo -j ACCEPT
        -A OUTPUT -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
        -A OUTPUT -p udp -m multiport --dports 53,123 -j ACCEPT
        -A OUTPUT -p tcp -m multiport --dports 80,443 -j ACCEPT

        """

    private func findings(_ ipv4: String, ipv6: String = "", hasPeer: Bool = true) throws
        -> [Diagnostic]
    {
        var host = try HostState.home()
        host.firewall?.read(iptables: ipv4, program: "iptables")
        host.firewall?.read(iptables: ipv6, program: "ip6tables")
        return try #require(OutputBlock(on: host, mesh: "evpn", port: 7000))
            .findings(hasPeer: hasPeer)
    }

    @Test("Dropped connections to the mesh are a problem unless a rule may be meant for them")
    func levels() throws {
        let cases: [(rule: String, levels: [Diagnostic.Level])] = [
            ("", [.problem]),
            ("-A OUTPUT -o evpn -p tcp -m tcp --dport 22 -j ACCEPT", [.note]),
            ("-A OUTPUT -o evpn -j ACCEPT", []),
            ("-A OUTPUT -d 10.0.0.0/8 -j ACCEPT", []),
        ]
        for (rule, levels) in cases {
            #expect(try findings(strict + rule).map(\.level) == levels, "\(rule)")
        }
        #expect(try findings("-P OUTPUT ACCEPT", ipv6: strict, hasPeer: false).isEmpty)
    }

    @Test("The fix opens both address families, and the node's port while no peer is online")
    func commands() throws {
        let fixes = try findings(strict, ipv6: strict, hasPeer: false).map(\.remedy.text)
        try #require(fixes.count == 2)
        #expect(fixes[0].contains("iptables -I OUTPUT -o evpn -j ACCEPT && ip6tables -I OUTPUT"))
        let rule = "OUTPUT -p udp -m udp --sport 7000 -j ACCEPT"
        #expect(fixes[1].contains("iptables -I \(rule)"))
        #expect(try findings(strict + "-A \(rule)", hasPeer: false).count == 1)
    }

    @Test("A firewall that ufw manages gets ufw's commands")
    func ufw() throws {
        let fixes = try findings(strict + "-N ufw-before-input", hasPeer: false).map(\.remedy.text)
        try #require(fixes.count == 2)
        #expect(fixes[0].contains("`ufw allow out on evpn`"))
        #expect(fixes[1].contains("`ufw allow out from any port 7000 proto udp`"))
    }
}
