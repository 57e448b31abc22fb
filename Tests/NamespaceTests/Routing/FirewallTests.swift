// Machines whose firewalls accept LAN traffic but no new connections from the mesh:
//
//     eth0, lan0 --> accept --> tunnels
//     edgevpn0   --> replies only

import Foundation
import Prerequisites
import Testing

@Suite("Host firewall", .needsLab)
struct FirewallTests {
    static func denyByDefault(_ host: LabHost) async throws {
        let rules = """
            table inet guard {
                chain input {
                    type filter hook input priority 0; policy drop;
                    ct state established,related accept
                    iifname { "lo", "eth0", "lan0" } accept
                }
            }
            """
        try await host.run(["nft", "-f", try host.lab.file("rules-\(host.name)", rules)])
    }

    /// All rules except for the table that every node installs to close the LAN side.
    private static func rules(of host: LabHost) async throws -> String {
        try await host.run(["nft", "list", "ruleset"]).replacing(
            #/(?s)table inet edgevpn-ingress-.*?\n}\n/#, with: "")
    }

    @Test("--open-firewall adds rules that are removed on exit or after a crash")
    func openFirewallAddsAndRemovesRules() async throws {
        try await withMesh { mesh in
            let machines = try await mesh.lan(["anna", "bert"])
            let (anna, bert) = (machines[0], machines[1])
            try await Self.denyByDefault(anna.host)
            let rules = { try await Self.rules(of: anna.host) }
            let original = try await rules()
            let mark = "edgevpn-swift edgevpn0"
            _ = try await bert.up(["--open-firewall"])

            var process = try await anna.up()
            try await process.waitForOutput("the firewall of anna drops")
            #expect(process.output.contains("--open-firewall"))
            let address = try #require(try await anna.status().node.ipv4)
            try await anna.reaches(bert)
            #expect(try await !bert.host.pings(address))
            #expect(try await rules() == original)
            process.send(SIGTERM)
            #expect(try await process.end(within: .seconds(20)) == 0)

            for signal in [SIGTERM, SIGKILL] {
                process = try await anna.up(["--open-firewall"])
                try await bert.reaches(anna)
                #expect(try await rules().contains(mark))
                process.send(signal)
                try await process.end(within: .seconds(20))
                #expect(try await (rules() == original) == (signal == SIGTERM))
            }
            _ = try await anna.up()
            try await eventually("what the crash left is gone") { try await rules() == original }
            // bert's firewall blocked nothing, so it needs no rules.
            #expect(try await Self.rules(of: bert.host) == "")
        }
    }

    @Test("doctor reports a firewall that drops multicast DNS, and --open-firewall opens it")
    func multicastDNS() async throws {
        try await withMesh { mesh in
            let machines = try await mesh.lan(["anna", "bert"])
            let (anna, bert) = (machines[0], machines[1])
            let rules = """
                table inet guard {
                    chain input {
                        type filter hook input priority 0; policy drop;
                        ct state established,related accept
                        iifname { "lo", "edgevpn0" } accept
                        meta l4proto ipv6-icmp accept
                    }
                }
                """
            let file = try mesh.lab.file("rules", rules)
            for machine in machines { try await machine.host.run(["nft", "-f", file]) }
            let original = try await Self.rules(of: anna.host)

            var process = try await anna.up()
            let report = try await anna.ask(["doctor", "--verbose"]).output
            #expect(report.contains(#/PROBLEM.*firewall.*mDNS/#), "\(report)")
            process.send(SIGTERM)
            try await process.end(within: waitLimit)

            process = try await anna.up(["--open-firewall"])
            _ = try await bert.up(["--open-firewall"])
            try await anna.reaches(bert)
            process.send(SIGTERM)
            try await process.end(within: waitLimit)
            #expect(try await Self.rules(of: anna.host) == original)
        }
    }
}
