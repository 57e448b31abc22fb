// Other programs interfere with a subnet router, an exit node and its user, in a seeded order:
//
//     anna (uses both) ===+            +=== rita (exit node)
//                         +--- world --+
//                                      +=== rolf --- printer 192.168.7.9, fd07::9
//
// LAB_SEED selects the order, and DISTURBANCES the count; 30 covers every pair of machine and
// disturbance. RECOVERY_SECONDS is the time allowed for each. Its default leaves room for a loaded
// machine, but is shorter than the reconciler's poll.

import Prerequisites
import Foundation
import Testing

extension MeshTests {
    @Suite("Recovery from host network changes") struct HostDisturbanceTests {
        private enum Disturbance: CaseIterable {
            case flushFirewall, loadStrictFirewall, deleteRules, deleteRoutes, deleteAddresses
            case resetSysctls, flapInterface, moveUplink, restart, kill
        }

        private struct Site {
            let machine: MeshMachine
            let options: [String]
            /// The active uplink comes first.
            var uplinks: [Int]
            var node: LabProcess?
        }

        private static let targets: [String] = InternetLab.servers + ["192.168.7.9", "fd07::9"]

        private static let limit: Duration = .seconds(setting("RECOVERY_SECONDS", default: 20))

        /// Counts anna's packets to the servers or the mesh that bypass the tunnel.
        private static let capture: String = """
            table inet capture {
                counter leaked { }
                chain arrivals {
                    type filter hook prerouting priority -400;
                    iifname { "wan1", "wan2" } ip daddr 203.0.113.9 counter name leaked
                    iifname { "wan1", "wan2" } ip6 daddr 2001:db8:9::9 counter name leaked
                    iifname { "wan1", "wan2" } ip daddr 10.1.0.0/16 counter name leaked
                }
            }
            """

        @Test("Traffic recovers, nothing leaks, and uninstall restores each host")
        func disturbances() async throws {
            try await withMesh { mesh in
                let lab = try await InternetLab(mesh)
                var sites = try await Self.makeSites(lab)
                let anna = sites[0].machine
                var before: [String] = []
                for site in sites { before.append(try await Self.state(of: site.machine.host)) }
                for index in sites.indices {
                    sites[index].node = try await sites[index].machine.up(sites[index].options)
                }
                try await lab.world.run(["nft", "-f", try mesh.lab.file("capture", Self.capture)])
                let senders = try InternetLab.servers.map {
                    let loop =
                        "while :; do ping -nq -i 0.01 -w 5 \($0) >/dev/null 2>&1 || sleep 0.01; done"
                    return try anna.host.start(["sh", "-c", loop])
                }
                try await eventually("traffic flows") {
                    try await anna.host.pings(all: Self.targets)
                }

                var rng = SplitMixGenerator(state: Lab.seed)
                let pairs = sites.indices.flatMap { index in
                    Disturbance.allCases.map { (index, $0) }
                }
                let count = setting("DISTURBANCES", default: pairs.count)
                let order = (0...count / pairs.count).flatMap { _ in pairs.shuffled(using: &rng) }
                var times: [Duration] = []
                for (index, disturbance) in order.prefix(count) {
                    try await Self.apply(disturbance, to: &sites[index], lab)
                    let label = "\(disturbance) on \(sites[index].machine.name)"
                    times.append(try await Self.recovers(sites, label))
                    try await eventually("the tables are back after \(label)", within: Self.limit) {
                        try await sites[index].machine.host.shell("nft list tables").contains(
                            "edgevpn")
                    }
                    #expect(try await Self.leaked(lab).contains("packets 0 "), "\(label)")
                }
                report("traffic flows again after a disturbance", times)

                for site in sites { site.node?.send(SIGKILL) }
                for site in sites { try await site.node?.end(within: waitLimit) }
                #expect(try await !anna.host.pings(InternetLab.servers[0]))
                // The query is redirected to the dead node's address.
                _ = try await anna.host.attempt([
                    "dig", "+time=1", "+tries=1", "@198.51.100.5", "example.org",
                ])
                #expect(try await Self.leaked(lab).contains("packets 0 "))
                for (site, state) in zip(sites, before) {
                    try await Self.uninstall(site, lab)
                    #expect(
                        try await Self.state(of: site.machine.host) == state, "\(site.machine.name)"
                    )
                }
                #expect(try await anna.host.pings(all: InternetLab.servers, within: replyLimit))
                #expect(try await !Self.leaked(lab).contains("packets 0 "))
                for sender in senders { sender.send(SIGKILL) }
            }
        }

        private static func makeSites(_ lab: InternetLab) async throws -> [Site] {
            let peers = [3, 5].flatMap { ["--peer", "\(InternetLab.address($0)):7000"] }
            let roles: [(String, [String])] = [
                ("anna", peers + ["--exit-node", "rita", "--accept-routes", "all"]),
                ("rita", ["--offer-exit"]),
                ("rolf", ["--route", "192.168.7.0/24", "--route", "fd07::/64"]),
            ]
            var sites: [Site] = []
            for (index, (name, options)) in roles.enumerated() {
                let uplinks = [2 * index + 1, 2 * index + 2]
                let machine = try await lab.machine(name, uplinks[0])
                try await lab.connect(machine.host, uplinks[1])
                sites.append(
                    Site(
                        machine: machine, options: ["--listen", "7000"] + options, uplinks: uplinks)
                )
            }
            let rolf = sites[2].machine.host
            let printer = try await lab.host("printer", behind: rolf, on: "lan0", "192.168.7")
            try await rolf.ip("addr add fd07::1/64 dev lan0 nodad")
            try await printer.ip("addr add fd07::9/64 dev lan0 nodad")
            return sites
        }

        private static func apply(
            _ disturbance: Disturbance, to site: inout Site, _ lab: InternetLab
        )
            async throws
        {
            let host = site.machine.host
            switch disturbance {
            case .flushFirewall: try await host.shell("nft flush ruleset")
            case .loadStrictFirewall:
                let rules = "flush ruleset\n" + SharedNetworkTests.dropForwardingRules
                try await host.run(["nft", "-f", try lab.mesh.lab.file("strict", rules)])
            case .deleteRules:
                try await host.shell("for f in -4 -6; do ip $f rule del pref 32101 || true; done")
            case .deleteRoutes:
                try await host.shell(
                    "for f in -4 -6; do ip $f route flush table 8278 || true; "
                        + "ip $f route flush dev edgevpn0; done")
            case .deleteAddresses: try await host.ip("addr flush dev edgevpn0 scope global")
            case .resetSysctls:
                try await host.shell(
                    "for f in /proc/sys/net/ipv?/conf/*/forwarding "
                        + "/proc/sys/net/ipv4/conf/all/src_valid_mark; do echo 0 >$f; done")
            case .flapInterface:
                try await host.shell("ip link set edgevpn0 down; ip link set edgevpn0 up")
            case .moveUplink:
                site.uplinks.reverse()
                try await lab.useUplink(site.uplinks[0], on: host)
            case .restart, .kill:
                // Outside of systemd, stopping the exit node's user lifts its kill switch by design.
                let isKilled = disturbance == .kill || site.options.contains("--exit-node")
                site.node?.send(isKilled ? SIGKILL : SIGTERM)
                try await site.node?.end(within: waitLimit)
                site.node = try await site.machine.up(site.options)
            }
        }

        /// Returns how long it took until all traffic flowed.
        private static func recovers(_ sites: [Site], _ label: String) async throws -> Duration {
            let began = ContinuousClock.now
            do {
                try await eventually(label, within: limit) {
                    try await sites[0].machine.host.pings(all: targets)
                }
            } catch {
                var reports: [String] = []
                for site in sites {
                    reports.append(try await site.machine.ask(["doctor", "--verbose"]).output)
                }
                throw LabFailure("\(error)\n\(reports.joined(separator: "\n"))")
            }
            return ContinuousClock.now - began
        }

        private static func leaked(_ lab: InternetLab) async throws -> String {
            try await lab.world.run(["nft", "list", "counter", "inet", "capture", "leaked"])
        }

        /// Runs `uninstall`, then undoes the leftovers of the disturbances themselves.
        private static func uninstall(_ site: Site, _ lab: InternetLab) async throws {
            let host = site.machine.host
            // The mount hides an installation on the machine that runs the tests.
            let output = try await host.shell(
                "[ ! -d /etc/edgevpn ] || mount -t tmpfs none /etc/edgevpn; \(try Lab.binary()) uninstall"
            )
            #expect(
                output.contains("removed the routes and firewall rules of edgevpn0"), "\(output)")
            #expect(try await !host.shell("nft list ruleset").contains("edgevpn"))
            try await host.shell("nft flush ruleset")
            try await lab.useUplink(site.uplinks.min() ?? 0, on: host)
        }

        private static func state(of host: LabHost) async throws -> String {
            try await host.shell(
                """
                sysctl -a 2>/dev/null | grep -E '[.](forwarding|accept_ra|src_valid_mark) ='
                for f in -4 -6; do ip $f rule; ip $f route show table all | grep -v 'fe80::\\|ff00::'; done
                ip -br link | cut -d' ' -f1; nft list ruleset
                """)
        }
    }
}
