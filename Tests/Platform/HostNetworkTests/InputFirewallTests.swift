import HostNetwork
import Testing

/// What is changed so that the mesh comes in: the texts are those that nft 1.0 and iptables 1.8 print.
@Suite struct InputFirewallTests {
    private let accept = #"iifname "edgevpn0" accept"#

    /// A chain for packets to the machine, between one for forwarded packets and a set.
    private func table(_ name: String, policy: String, _ rules: [String]) -> String {
        let numbered = rules.enumerated().map { "\t\t\($1) # handle \($0 + 9)" }
        return """
            table \(name) { # handle 1
            \tset ports {
            \t\ttype inet_service
            \t}

            \tchain forward { # handle 1
            \t\ttype filter hook forward priority filter; policy drop;
            \t}

            \tchain input { # handle 2
            \t\ttype filter hook input priority filter; policy \(policy);
            \(numbered.joined(separator: "\n"))
            \t}
            }

            """
    }

    /// What the operator is advised to run, and what the node runs to open and to close.
    private struct Advice {
        let remedies: [String]
        let openings: [String]
        let removals: [String]

        init(port: UInt16? = nil, _ read: (inout HostFirewall) -> Void) {
            var firewall = HostFirewall()
            read(&firewall)
            var host = HostState()
            host.firewall = firewall
            var intent =
                port.map(HostIntent.init(openingPort:)) ?? HostIntent(interface: "edgevpn0")
            let stopped = HostIntent(interface: intent.interface)
            if port == nil { intent.opensInput = .anyDrop }
            remedies = firewall.remedies(
                for: port.map(Flow.input(toUDPPort:)) ?? .input(from: "edgevpn0", policy: .never)
            ).map { $0.lastingLine ?? $0.line }
            let changes = DesiredState(intent, on: host).changes(from: host)
            openings = changes.filter { if case .open = $0 { true } else { false } }.commandLines
            for case .claim(let name) in changes { host.journal.claims.insert(name) }
            removals = DesiredState(stopped, on: host).changes(from: host).commandLines
        }
    }

    private func ruleset(nftables text: String) -> Advice { Advice { $0.read(nftables: text) } }

    @Test func addsAcceptToDroppingChain() {
        let state = "ct state vmap { invalid : drop, established : accept }"
        let usual = [state, #"iifname "lo" accept"#, "tcp dport { 22, 80 } accept"]
        let missing = ["nft insert rule inet filter input \(accept)"]
        let cases: [(String, String, [String], [String])] = [
            ("default deny", "drop", usual, missing),
            ("a reject at the end", "accept", usual + ["reject"], missing),
            ("nothing drops", "accept", usual, []),
            ("accepted", "drop", usual + [accept], []),
            ("counted", "drop", [#"iifname "edgevpn0" counter packets 7 bytes 9 accept"#], []),
            ("accepted too late", "accept", ["reject", accept], missing),
            ("one port only", "drop", [#"iifname "edgevpn0" tcp dport 22 accept"#], missing),
            ("another interface", "drop", [#"iifname "edgevpn01" accept"#], missing),
        ]
        for (label, policy, rules, remedies) in cases {
            let text = table("inet filter", policy: policy, rules)
            #expect(ruleset(nftables: text).remedies == remedies, "\(label)")
        }
    }

    /// Every chain of a hook must accept; one that drops by default is named before one that may.
    @Test func acceptDoesNotApplyAcrossTables() {
        let others = table("ip guard", policy: "accept", ["ip saddr @bad drop"])
        let first = ruleset(nftables: others + table("inet filter", policy: "drop", []))
        #expect(first.remedies == ["nft insert rule inet filter input \(accept)"])
        let second = ruleset(nftables: others + table("inet filter", policy: "drop", [accept]))
        #expect(second.remedies == ["nft insert rule ip guard input \(accept)"])
    }

    @Test func removesOnlyOwnMarkedRule() throws {
        let before = ruleset(nftables: table("inet filter", policy: "drop", [accept, "drop"]))
        #expect(before.removals.isEmpty)
        let blocked = ruleset(nftables: table("inet filter", policy: "drop", []))
        let rule = try #require(blocked.openings.first).replacing(
            "nft insert rule inet filter input ", with: "")
        #expect(rule == #"\#(accept) comment "edgevpn-swift edgevpn0""#)
        let other = #"iifname "edgevpn1" accept comment "edgevpn-swift edgevpn1""#
        let after = ruleset(
            nftables: table("inet filter", policy: "drop", [other, rule]))
        #expect(after.openings.isEmpty)
        let deletion = "nft delete rule inet filter input handle 10"
        #expect(after.removals == [deletion])
    }

    @Test func iptablesHostGetsIptablesCommands() {
        let mark = #"-m comment --comment "edgevpn-swift edgevpn0""#
        let state = "-A INPUT -m conntrack --ctstate INVALID -j DROP"
        let reject = "-A INPUT -j REJECT --reject-with icmp-port-unreachable"
        let accept = "-A INPUT -i edgevpn0 -j ACCEPT"
        let missing = ["iptables -I INPUT -i edgevpn0 -j ACCEPT"]
        let cases: [(String, [String], [String])] = [
            ("default deny", ["-P INPUT DROP", state], missing),
            ("a reject at the end", ["-P INPUT ACCEPT", state, reject], missing),
            ("nothing drops", ["-P INPUT ACCEPT", state], []),
            ("accepted", ["-P INPUT DROP", state, accept], []),
            ("accepted by us", ["-P INPUT DROP", "-A INPUT -i edgevpn0 \(mark) -j ACCEPT"], []),
            ("accepted too late", ["-P INPUT ACCEPT", reject, accept], missing),
            (
                "ufw", ["-P INPUT DROP", "-N ufw-before-input", "-A INPUT -j ufw-before-input"],
                ["ufw allow in on edgevpn0"]
            ),
            (
                "firewalld",
                ["-P INPUT ACCEPT", "-N INPUT_ZONES", "-A INPUT -j INPUT_ZONES", reject],
                [
                    "firewall-cmd --permanent --zone=trusted --change-interface=edgevpn0 && "
                        + "firewall-cmd --zone=trusted --change-interface=edgevpn0"
                ]
            ),
        ]
        for (label, lines, remedies) in cases {
            let ruleset = Advice {
                $0.read(iptables: lines.joined(separator: "\n"), program: "iptables")
            }
            #expect(ruleset.remedies == remedies, "\(label)")
            let deletions = ruleset.removals.filter { $0.contains("-D") }
            #expect(deletions.count == (label == "accepted by us" ? 1 : 0), "\(label)")
        }
    }

    @Test func opensPortLikeInterface() {
        func remedies(_ rules: [String]) -> [String] {
            Advice(port: 61_271) { $0.read(nftables: table("inet filter", policy: "drop", rules)) }
                .remedies
        }
        let missing = remedies(["tcp dport 22 accept"])
        #expect(missing == ["nft insert rule inet filter input udp dport 61271 accept"])
        #expect(remedies(["udp dport 61271 counter packets 7 bytes 9 accept"]).isEmpty)

        let rule = "-A INPUT -p udp -m udp --dport 61271"
        let mark = #"-m comment --comment "edgevpn-swift udp-61271""#
        var ruleset = Advice(port: 61_271) {
            $0.read(iptables: "-P INPUT DROP\n\(rule) -j ACCEPT", program: "iptables")
        }
        #expect(ruleset.remedies.isEmpty && ruleset.removals.isEmpty)
        ruleset = Advice(port: 61_271) {
            $0.read(iptables: "-P INPUT DROP\n\(rule) \(mark) -j ACCEPT", program: "ip6tables")
        }
        #expect(ruleset.openings.isEmpty && ruleset.removals.count == 1)
    }

    /// nft shows the tables of iptables, too, and warns of writing there.
    @Test func iptablesTableIsReadOnce() {
        let ruleset = Advice {
            $0.read(iptables: "-P INPUT DROP", program: "iptables")
            $0.read(nftables: table("ip filter", policy: "drop", []), except: ["ip filter"])
        }
        #expect(ruleset.remedies == ["iptables -I INPUT -i edgevpn0 -j ACCEPT"])
    }

    /// It takes nobody's interface out of a zone, as `--change-interface` would.
    @Test func firewalldUsesFirewallCmd() {
        let text = """
            table inet firewalld { # handle 4
            \tchain filter_INPUT { # handle 5
            \t\ttype filter hook input priority filter + 10; policy accept;
            \t\tjump filter_INPUT_ZONES # handle 6
            \t\treject with icmpx admin-prohibited # handle 7
            \t}
            }
            """
        let advice = ruleset(nftables: text)
        #expect(advice.openings == ["firewall-cmd --zone=trusted --add-interface=edgevpn0"])
        #expect(advice.removals == ["firewall-cmd --zone=trusted --remove-interface=edgevpn0"])
    }
}
