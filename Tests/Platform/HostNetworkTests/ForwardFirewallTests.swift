import HostNetwork
import MeshBase
import MeshNode
import Testing

/// The rules are as iptables 1.8 and nft 1.0 print them.
@Suite("Other firewalls are opened, or named as the cause") struct ForwardFirewallTests {
    private func outcome(
        _ filter: String, raw: String = "", nftables: String = "", route: String = "192.168.7.0/24"
    ) throws -> (commands: [String], findings: [Diagnostic]) {
        var host = try HostState.home()
        host.firewall?.read(iptables: filter, program: "iptables")
        host.firewall?.read(iptables: raw, program: "iptables", table: "raw")
        host.firewall?.read(nftables: nftables) { _ in nftables }
        let (changes, status) = try host.converge(to: .node(routes: [route]))
        return (changes.commandLines, status.findings)
    }

    private let own = #"-m comment --comment "edgevpn-swift forwarded-evpn" -j ACCEPT"#
    private let replies = "-A FORWARD -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT"

    @Test("A chain that drops by default gets only the openings that it lacks")
    func defaultDeny() throws {
        #expect(
            try outcome("-P FORWARD DROP\n\(replies)").commands == [
                "iptables -w -I FORWARD -i evpn -m comment --comment edgevpn-swift forwarded-evpn "
                    + "-j ACCEPT"
            ])
        let open = try outcome("-P FORWARD DROP\n-A FORWARD -i evpn \(own)\n\(replies)")
        #expect(open.commands == [] && open.findings == [])
    }

    @Test("An opening that is no longer needed is removed, and another node's is not")
    func staleOpening() throws {
        let other = own.replacing("evpn", with: "evpn2")
        let filter = "-P FORWARD ACCEPT\n-A FORWARD -i evpn \(own)\n-A FORWARD -i evpn2 \(other)"
        let commands = try outcome(filter).commands
        #expect(commands.count == 1 && commands[0].contains("-D FORWARD -i evpn -m comment"))
    }

    @Test("A final REJECT is named with its fix, and is not overridden")
    func finalReject() throws {
        let reject = "-A FORWARD -j REJECT --reject-with icmp-host-prohibited"
        let (commands, findings) = try outcome("-P FORWARD ACCEPT\n\(replies)\n\(reject)")
        #expect(commands == [])
        #expect(findings.count == 1 && findings[0].isProblem && findings[0].text.contains(reject))
        #expect(findings.first?.fix.contains("`iptables -I FORWARD -i evpn -j ACCEPT`") == true)
    }

    @Test("Docker's drop in the raw table is named only if it covers an advertised address")
    func dockerRaw() throws {
        let raw = "-P PREROUTING ACCEPT\n-A PREROUTING -d 172.17.0.2/32 ! -i docker0 -j DROP"
        #expect(try outcome("", raw: raw).findings == [])
        let finding = try #require(try outcome("", raw: raw, route: "172.17.0.0/16").findings.first)
        #expect(finding.isProblem && finding.text.contains("Docker"))
        #expect(
            finding.fix.contains(
                "`iptables -t raw -I PREROUTING -i evpn -d 172.17.0.0/16 -j ACCEPT`"))
    }

    @Test(
        "Jumps, returns and narrow rules are followed",
        arguments: [
            ("-A FORWARD -j A\n-A A -i evpn -j DROP", [true]),
            ("-A FORWARD -j A\n-A A -j RETURN\n-A A -j DROP", []),
            ("-A FORWARD -i ev+ -j ACCEPT\n-A FORWARD ! -i eth1 -j DROP", []),
            ("-A FORWARD -p tcp -m tcp --dport 25 -j DROP", []),
            ("-A FORWARD -m mark --mark 0x8000 -j DROP", []),
            ("-A FORWARD -d 192.168.7.9/32 -j DROP", [false]),
            ("-A FORWARD -p tcp -j ACCEPT\n-A FORWARD -i evpn -j DROP", [false]),
            ("-A FORWARD -j A\n-A A -j A", []),
        ] as [(String, [Bool])])
    func traces(rules: String, problems: [Bool]) throws {
        #expect(try outcome("-P FORWARD ACCEPT\n\(rules)").findings.map(\.isProblem) == problems)
    }

    @Test("An inet chain is opened for one family, and the opening is recognized afterwards")
    func nftables() throws {
        func table(_ rules: [String]) -> String {
            """
            table inet guard { # handle 1
            \tchain forward { # handle 1
            \t\ttype filter hook forward priority filter; policy drop;
            \(rules.enumerated().map { "\t\t\($1) # handle \($0 + 2)" }.joined(separator: "\n"))
            \t}
            }
            """
        }
        let state = "ct state vmap { invalid : drop, established : accept }"
        let opening =
            #"meta nfproto ipv4 iifname "evpn" accept comment "edgevpn-swift forwarded-evpn""#
        #expect(
            try outcome("", nftables: table([state])).commands == [
                "nft insert rule inet guard forward \(opening)"
            ])
        let after = try outcome("", nftables: table([opening, state]))
        #expect(after.commands == [] && after.findings == [])
    }

    @Test("A drop behind a named verdict map is reported", arguments: ["eth0", "docker0"])
    func namedVerdictMap(link: String) throws {
        let rules = """
            table ip docker-bridges { # handle 1
            \tmap bridges { # handle 2
            \t\ttype ifname : verdict
            \t\telements = { "br-1" : accept,
            \t\t\t     "\(link)" : jump guard }
            \t}
            \tchain guard { # handle 3
            \t\tcounter packets 0 bytes 0 drop # handle 5
            \t}
            \tchain forward { # handle 4
            \t\ttype filter hook forward priority filter; policy accept;
            \t\toifname vmap @bridges # handle 6
            \t}
            }
            """
        let found = try outcome("", nftables: rules, route: "192.168.1.0/24").findings
        #expect(found.contains { $0.has(.forwardingBlocked) } == (link == "eth0"), "\(found)")
    }

    @Test("Hosts behind an exit node's user get an opening only if they had Internet access")
    func downstreamHostOpenings() throws {
        var host = try HostState.home()
        host.enableIPv4Forwarding()
        host.firewall?.read(
            iptables: "-P FORWARD DROP\n\(replies)\n-A FORWARD -i eth1 -o eth0 -j ACCEPT",
            program: "iptables")
        var intent = try HostIntent.node()
        intent.exit = ExitIntent(path: .mesh(.ipv4, exit: []), blocks: true, port: 7_000)
        let commands = try host.converge(to: intent).changes.commandLines
        #expect(commands.count == 1 && commands[0].contains("-I FORWARD -i eth1 -o evpn "))
    }

    @Test("An exit node's input chain is opened for DNS")
    func dnsQueries() throws {
        var host = try HostState.home()
        host.firewall?.read(iptables: "-P INPUT DROP", program: "iptables")
        let commands = try host.converge(to: .node { $0.offersExit = true }).changes.commandLines
        #expect(commands.count == 2 && commands[0].contains("-i evpn -p udp -m udp --dport 53 "))
    }

    @Test(
        "A FORWARD policy of DROP is opened for the node's own pod network, and a REJECT is reported"
    )
    func pods() throws {
        func outcome(_ filter: String, isOwn: Bool = true) throws -> (
            changes: [HostChange], status: HostStatus
        ) {
            var host = try HostState.home()
            host.firewall?.read(iptables: filter, program: "iptables")
            return try host.converge(
                to: .node { ($0.pods, $0.managesPods) = ([try prefix("10.42.1.0/24")], isOwn) })
        }
        #expect(
            try outcome("-P FORWARD DROP").changes.commandLines.map {
                $0.split(separator: " -m comment")[0].dropFirst(23)
            }
                == [
                    "-i cni0", "-i evpn -o cni0",
                    "-o cni0 -m conntrack --ctstate ESTABLISHED,RELATED",
                ])
        #expect(try outcome("-P FORWARD DROP", isOwn: false).changes.commandLines == [])
        let finding = try outcome("-P FORWARD ACCEPT\n-A FORWARD -j REJECT").status.findings.first
        #expect(finding?.section == "pods" && finding?.isProblem == true)
    }

    @Test(
        "An input chain that drops the DNS queries of another plugin's pods is opened or reported",
        arguments: [false, true])
    func otherPlugin(opensFirewall: Bool) throws {
        var host = try HostState.home()
        var bridge = try #require(host.links.first { $0.name == "eth0" })
        (bridge.index, bridge.name, bridge.kind) = (90, "kube-bridge", "bridge")
        bridge.addresses = [try #require(bridge.addresses.first { $0.ip.isIPv4 })]
        bridge.addresses[0].ip = try prefix("10.42.1.1/32").address
        host.links.append(bridge)
        host.firewall?.read(iptables: "-P INPUT DROP", program: "iptables")
        let pods = try prefix("10.42.1.0/24")
        let (changes, status) = try host.converge(
            to: .node { ($0.pods, $0.opensForOtherPods) = ([pods], opensFirewall) })
        let opening = "-i kube-bridge -p udp -m udp --dport 53 "
        #expect(changes.commandLines.contains { $0.contains(opening) } == opensFirewall)
        guard !opensFirewall else { return }
        let finding = try #require(status.findings.first { $0.text.contains("pods to port 53") })
        #expect(finding.isProblem && finding.fix.contains("--open-firewall"))
    }

    @Test(
        "A rule that cannot be interpreted is reported if it may drop all of a flow",
        arguments: [
            ("iifname . oifname vmap @zones", 1), ("iifname vmap @unreadable", 1),
            ("queue to 3", 1), ("ip saddr != @allowed drop", 1),
            ("ip saddr @banned jump deny", 1), ("tcp dport @ports drop", 0),
            ("ip saddr @allowed accept", 0), ("iifname \"wg0\" queue to 3", 0),
        ])
    func uninterpretedRule(rule: String, count: Int) throws {
        let rules = """
            table inet filter { # handle 1
                chain forward { # handle 2
                    type filter hook forward priority filter; policy accept;
                    ct state established,related accept # handle 4
                    \(rule) # handle 5
                }
                chain deny { # handle 3
                    drop # handle 6
                }
            }
            """
        let found = try outcome("", nftables: rules, route: "192.168.1.0/24").findings
        #expect(found.count == count && found.allSatisfy { $0.text.contains("cannot interpret") })
    }
}
