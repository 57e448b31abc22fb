import HostNetwork
import Testing

@Suite("A host firewall that drops multicast DNS") struct MulticastBlockTests {
    private static let lan = "eth0 - 192.168.1.20/24 fe80::20/64"
    private static let usual = [
        "ct state established,related accept", #"iifname "lo" accept"#, "tcp dport 22 accept",
        "icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept",
    ]

    /// - Parameter chains: the rules of each chain. The first is the input chain.
    private func host(
        links: String = lan, table: String = "filter", _ chains: KeyValuePairs<String, [String]>
    ) throws -> HostState {
        var lines = ["table inet \(table) { # handle 1"]
        for (name, rules) in chains {
            lines.append("chain \(name) { # handle 2")
            if name == chains.first?.key {
                lines.append("type filter hook input priority filter; policy accept;")
            }
            lines += rules.enumerated().map { "\($1) # handle \($0 + 3)" } + ["}"]
        }
        var host = try HostState(links: links + "\nevpn tun", routes: "")
        host.firewall?.read(nftables: (lines + ["}"]).joined(separator: "\n"))
        return host
    }

    private func opening() -> HostIntent {
        var intent = HostIntent(interface: "evpn")
        intent.opensMulticastDNS = true
        return intent
    }

    @Test(
        "It is reported only if no address family passes, and as total only if that is certain",
        arguments: [
            ("udp dport 53 accept", true), ("ip saddr 10.0.0.0/8 accept", true),
            ("udp dport 1025-65535 accept", false), ("udp dport 5353 accept", nil),
            ("ip saddr 192.168.0.0/16 accept", nil), ("meta nfproto ipv6 accept", nil),
            (#"iifname "eth0" accept"#, nil),
        ] as [(String, Bool?)])
    func tracesRules(_ rule: String, _ isTotal: Bool?) throws {
        let host = try host(["input": Self.usual + [rule, "reject"]])
        #expect(MulticastBlock(on: host, mesh: "evpn")?.isTotal == isTotal)
    }

    @Test(
        "It is not total on a public link, or if another LAN is open",
        arguments: ["eth0 - 203.0.113.9/24", lan + "\neth1 - 192.168.7.1/24"])
    func otherLinks(_ links: String) throws {
        let host = try host(links: links, ["input": [#"iifname "eth1" accept"#, "drop"]])
        let block = try #require(MulticastBlock(on: host, mesh: "evpn"))
        #expect(block.interfaces == ["eth0"] && !block.isTotal)
    }

    @Test("The node opens only the two groups, recognizes its rules, and removes them")
    func opensAndCloses() throws {
        let rules = ["ip daddr 224.0.0.251/32", "ip6 daddr ff02::fb/128"].map {
            "\($0) udp dport 5353 accept"
        }
        let commands = rules.map { "nft insert rule inet filter input \($0)" }
        let comment = #" comment "edgevpn-swift mdns:evpn""#
        var closed = try host(["input": ["drop"]])
        #expect(MulticastBlock(on: closed, mesh: "evpn")?.commands.map(\.line) == commands)
        #expect(
            try closed.converge(to: opening()).changes.commandLines == commands.map { $0 + comment }
        )

        var open = try host(["input": rules.map { $0 + comment } + ["drop"]])
        #expect(MulticastBlock(on: open, mesh: "evpn") == nil)
        #expect(try open.converge(to: opening()).changes == [])
        #expect(try open.converge(to: .stopped).changes.commandLines.count == 2)
    }

    @Test("With firewalld, the fix is permanent and applies to the interface's zone")
    func firewalld() throws {
        var host = try host(
            table: "firewalld",
            [
                "filter_INPUT": ["jump filter_INPUT_POLICIES", "reject"],
                "filter_INPUT_POLICIES": [
                    "jump filter_IN_policy_allow-host-ipv6",
                    #"iifname "eth0" jump filter_IN_work"#, #"iifname "eth0" reject"#,
                    "jump filter_IN_public",
                ],
                "filter_IN_policy_allow-host-ipv6": ["icmpv6 type nd-redirect accept"],
                "filter_IN_work": ["jump filter_IN_work_allow"],
                "filter_IN_work_allow": ["ip6 daddr fe80::/64 udp dport 546 accept"],
            ])
        #expect(
            MulticastBlock(on: host, mesh: "evpn")
                == MulticastBlock(
                    interfaces: ["eth0"], isTotal: true,
                    commands: [
                        FirewallCommand(
                            "firewall-cmd --zone=work --add-service=mdns",
                            lasting: "firewall-cmd --permanent --zone=work --add-service=mdns && "
                                + "firewall-cmd --zone=work --add-service=mdns")
                    ]))
        for (intent, action) in [(opening(), "add"), (.stopped, "remove")] {
            #expect(
                try host.converge(to: intent).changes.commandLines == [
                    #"firewall-cmd --\#(action)-rich-rule=rule service name="mdns" accept"#
                ])
        }
    }

    @Test(
        "ufw accepts it by default, and otherwise gets its own command", arguments: [true, false])
    func ufw(hasDefaultRule: Bool) throws {
        let accept = "-A ufw-before-input -d 224.0.0.251/32 -p udp -m udp --dport 5353 -j ACCEPT"
        var host = try HostState(links: "eth0 - 192.168.1.20/24", routes: "")
        host.firewall?.read(
            iptables: """
                -P INPUT DROP
                -A INPUT -j ufw-before-input
                -A ufw-before-input -j ufw-not-local
                \(hasDefaultRule ? accept : "")
                -A ufw-not-local -m addrtype --dst-type LOCAL -j RETURN
                -A ufw-not-local -m addrtype --dst-type MULTICAST -j RETURN
                -A ufw-not-local -j DROP
                """, program: "iptables")
        #expect(
            MulticastBlock(on: host, mesh: "evpn")?.commands.map(\.lastingLine)
                == (hasDefaultRule ? nil : ["ufw allow to 224.0.0.251/32 port 5353 proto udp"]))
    }
}
