// `doctor` identifies the cause, and its suggested commands work verbatim:
//
//     anna --- world --- rita --- lan0 --- printer 192.168.7.9

import Foundation
import Testing

extension MeshTests {
    @Suite("Diagnosis of blocked subnet routes and exit nodes") struct HostDiagnosisTests {
        private static let peer: [String] = ["--peer", "\(InternetLab.address(1)):7000"]

        /// Waits until `doctor` reports a problem that contains `cause`, and returns its command.
        private func fix(for cause: String, on machine: MeshMachine) async throws -> String {
            var lines: [Substring] = []
            try await eventually("doctor on \(machine.name) names \(cause)") {
                let all = try await machine.ask(["doctor", "--verbose"]).output.split(
                    separator: "\n")
                lines = Array(all.drop { !($0.hasPrefix("PROBLEM") && $0.contains(cause)) })
                return lines.count >= 2
            }
            return String(try #require(lines[1].split(separator: "`").dropFirst().first))
        }

        @Test("A final REJECT, a drop in the raw table and a missing route each get a working fix")
        func subnetRoute() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let (rita, anna) = (
                    try await lab.machine("rita", 1), try await lab.machine("anna", 2)
                )
                _ = try await lab.host("printer", behind: rita.host, on: "lan0", "192.168.7")
                _ = try await rita.up(["--listen", "7000", "--route", "192.168.7.0/24"])
                _ = try await anna.up(Self.peer + ["--accept-routes", "all"])
                let reject = "iptables -A FORWARD -m conntrack --ctstate NEW -j REJECT"
                for (fault, cause) in [
                    (reject, "-j REJECT"),
                    ("iptables -t raw -A PREROUTING -d 192.168.7.9 ! -i lan0 -j DROP", "table raw"),
                    ("ip route del 192.168.7.0/24", "has no route"),
                ] {
                    try await eventually("anna reaches the printer before \(fault)") {
                        try await anna.host.pings("192.168.7.9")
                    }
                    try await rita.host.shell(fault)
                    let command = try await fix(for: cause, on: rita)
                    #expect(try await !anna.host.pings("192.168.7.9"), "\(fault)")
                    #expect(
                        try await !rita.ask(["doctor", "--verbose"]).output.contains(
                            "ok       routes"))
                    try await rita.host.shell(command)
                }
                try await eventually("anna reaches the printer") {
                    try await anna.host.pings("192.168.7.9")
                }
            }
        }

        @Test("A policy rule that diverts or drops mesh traffic gets a working fix")
        func policyRule() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let (rita, anna) = (
                    try await lab.machine("rita", 1), try await lab.machine("anna", 2)
                )
                _ = try await rita.up(["--listen", "7000"])
                _ = try await anna.up(Self.peer)
                try await eventually("rita has an address") {
                    try await rita.status().node.ipv4 != nil
                }
                let target = try #require(try await rita.status().node.ipv4)
                try await eventually("anna reaches rita") { try await anna.host.pings(target) }
                let vpn = """
                    ip link add vpn0 type veth peer name vpn1 && ip link set vpn0 up &&
                    ip link set vpn1 up && ip route add default dev vpn0 table 52 &&
                    ip route add throw \(InternetLab.address(1)) table 52 &&
                    ip rule add priority 5270 lookup 52
                    """
                for (fault, cause) in [
                    (vpn, "to vpn0 instead of"),
                    ("ip rule add priority 100 to \(target) unreachable", "drops packets for"),
                ] {
                    try await anna.host.shell(fault)
                    let command = try await fix(for: cause, on: anna)
                    #expect(try await !anna.host.pings(target), "\(fault)")
                    try await anna.host.shell(command)
                    try await eventually("anna reaches rita after \(command)") {
                        try await anna.host.pings(target)
                    }
                    #expect(try await !anna.ask(["doctor"]).output.contains("policy rule"))
                }
            }
        }

        @Test("An exit node that cannot load its tables forwards nothing and is not advertised")
        func withoutTables() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let (rita, anna) = (
                    try await lab.machine("rita", 1), try await lab.machine("anna", 2)
                )
                try await rita.host.shell("iptables -P FORWARD DROP")
                try await rita.host.withLockedTable("edgevpn-swift-edgevpn0") {
                    let node = try rita.start(["--listen", "7000", "--offer-exit"])
                    try await node.waitForOutput("cannot install the firewall rules")
                    _ = try await anna.up(Self.peer + ["--exit-node", "rita"])
                    try await eventually("anna learns that rita does not forward") {
                        try await anna.ask(["status"]).output.contains("rita cannot forward")
                    }
                    let forwarding = try await rita.host.shell(
                        "cat /proc/sys/net/ipv?/conf/*/forwarding")
                    #expect(!forwarding.contains("1"))
                    #expect(try await rita.host.shell("iptables -S FORWARD") == "-P FORWARD DROP\n")
                    #expect(try await rita.ask(["doctor"]).status == 1)
                }
            }
        }

        @Test(
            "A captive portal is diagnosed, and a bypass lasts only until the exit node is reachable"
        )
        func captivePortal() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                let (rita, anna) = (
                    try await lab.machine("rita", 1), try await lab.machine("anna", 2)
                )
                let portal = """
                    table inet portal {
                        chain catch {
                            type nat hook prerouting priority -100; iifname "wan2" tcp dport 80 redirect
                        }
                        chain forward { type filter hook forward priority 0; policy drop; }
                    }
                    """
                try await lab.world.run(["nft", "-f", try mesh.lab.file("portal", portal)])
                _ = try lab.world.start([
                    "python3", "-m", "http.server", "80", "--directory", "/var/empty",
                ])
                _ = try await rita.up(["--listen", "7000", "--offer-exit"])
                let node = try await anna.up(Self.peer + ["--exit-node", "rita"])
                let signIn = ["timeout", "2", "bash", "-c", ": </dev/tcp/203.0.113.9/80"]

                let command = try await fix(for: "a captive portal on this network", on: anna)
                #expect(try await anna.host.attempt(signIn).status != 0)
                let words = command.split(separator: " ").dropFirst().map(String.init)
                #expect(try await anna.ask(words + ["--seconds", "1"]).status == 0)
                try await node.waitForOutput("the kill switch is on again")
                #expect(try await anna.ask(words).status == 0)
                try await eventually("anna reaches the portal") {
                    try await anna.host.attempt(signIn).status == 0
                }

                try await lab.world.shell("nft delete table inet portal")
                try await eventually("anna uses the exit node") {
                    try await anna.host.ip("route get 203.0.113.9").contains("edgevpn0")
                }
                #expect(try await anna.ask(words).status == 3)
            }
        }
    }
}
