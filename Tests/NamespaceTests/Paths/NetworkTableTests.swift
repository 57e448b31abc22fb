// The table of networks: one row for each kind of network that users have, with real nodes and
// nftables routers. Every row ends with bulk TCP in both directions. NetworkCase has the topology.

import Foundation
import Testing

/// Matches the first four bytes of WireGuard's messages, as filters for VPNs do.
private let wireGuard: String =
    "meta l4proto udp @th,64,32 { 0x01000000, 0x02000000, 0x03000000, 0x04000000 }"

extension MeshTests {
    /// The rows that are not in the long tier.
    @Suite("Common networks")
    struct CommonNetworkTests {
        @Test("A hub responds and relays from its floating address")
        func floatingAddress() async throws {
            try await NetworkCase.run { net in
                let anna = try await net.anna(.symmetricRandom).machine
                let bert = try await net.bert(.symmetricRandom).machine
                try await net.rosa.host.ip("addr add 45.18.1.50/32 dev wan1")
                try await net.filter(net.core, "meta l4proto tcp drop", "ip daddr 45.18.1.2 drop")
                try await net.startHub()
                for machine in [anna, bert] {
                    try await net.start(machine, peer: "45.18.1.50:7001")
                }
                try await net.expectBulkTCP(anna, net.rosa)
                try await net.expectBulkTCP(anna, bert)
            }
        }

        @Test("Traffic moves to TCP while the provider drops WireGuard packets, and then returns")
        func filteredTunnel() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                try await net.startHub()
                try await net.start(site.machine)
                try await site.machine.reaches(net.rosa)
                try await net.filter(site.router, "\(wireGuard) drop")
                try await net.keepSending(from: site.machine, to: net.rosa)
                try await net.expectBulkTCP(site.machine, net.rosa)
                let report = try await site.machine.ask(["doctor", "--verbose"])
                #expect(report.status == 0, "\(report.output)")
                #expect(report.output.contains("drops WireGuard packets"), "\(report.output)")

                try await net.filter(site.router)
                try await site.machine.waitForEndpoint(of: "rosa", "45.18.1.2")
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test("A second uplink takes over while the first keeps its route but carries nothing")
        func deadUplink() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                try await net.addUplink(2, to: site.machine.host)
                try await net.startHub()
                try await net.start(site.machine)
                try await net.keepSending(from: net.rosa, to: site.machine)
                try await net.rosa.waitForEndpoint(of: "anna", "45.18.2.2")

                try await net.filter(site.router, "drop")
                try await net.keepSending(from: site.machine, to: net.rosa)
                try await net.rosa.waitForEndpoint(of: "anna", "46.18.2.2")
                try await net.expectBulkTCP(site.machine, net.rosa)

                try await net.filter(site.router)
                try await net.rosa.waitForEndpoint(of: "anna", "45.18.2.2")
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test("An IPv6-only machine reaches IPv4 addresses through the prefix that DNS64 reveals")
        func nat64() async throws {
            try await NetworkCase.run { net in
                let (site, bert) = (try await net.anna(), try await net.bert().machine)
                try await net.makeIPv6Only(site, prefix: "2001:db8:64::")
                let hosts = try net.hosts("2001:db8:64::c000:aa ipv4only.arpa\n")
                try await net.startHub()
                try await net.start(site.machine, hosts: hosts)
                try await net.start(bert)
                try await net.expectBulkTCP(site.machine, net.rosa)
                try await site.machine.waitForEndpoint(of: "bert", "45.18.3.2")
            }
        }
    }

    @Suite("Table of networks")
    struct NetworkTableTests {
        // MARK: - Several addresses

        @Test("A hub with IPv6 privacy addresses responds from its stable address")
        func privacyAddresses() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                let router = try #require(site.router)
                try await net.addIPv6("2001:db8:1", on: "wan1", net.core, net.rosa.host)
                try await net.addIPv6("2001:db8:f", on: "wan2", net.core, router)
                try await net.addIPv6("2001:db8:2", on: "lan2", router, site.machine.host)
                try await net.core.ip("route add 2001:db8:2::/64 via 2001:db8:f::2")
                try await net.rosa.host.shell(
                    """
                    sysctl -w net.ipv6.conf.wan1.use_tempaddr=2 net.ipv6.conf.wan1.accept_dad=0
                    ip addr add 2001:db8:1::50/64 dev wan1 nodad mngtmpaddr
                    """)
                try await net.filter(
                    router, "meta nfproto ipv4 drop", "meta l4proto tcp drop",
                    "iifname wan2 ct state new drop")
                try await net.startHub()
                try await net.start(site.machine, peer: "[2001:db8:1::50]:7001")
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test("A hub with two uplinks responds through the one that was contacted")
        func hubWithTwoUplinks() async throws {
            try await NetworkCase.run { net in
                let anna = try await net.anna().machine
                try await net.addUplink(1, to: net.rosa.host)
                try await net.filter(net.core, "meta l4proto tcp drop", "oifname wan1 drop")
                try await net.startHub()
                try await net.start(anna, peer: "46.18.1.2:7001")
                try await net.expectBulkTCP(anna, net.rosa)
            }
        }

        @Test("A machine that starts with a dead first uplink reaches a peer behind a NAT directly")
        func startsWithDeadUplink() async throws {
            try await NetworkCase.run { net in
                let (site, bert) = (try await net.anna(), try await net.bert().machine)
                try await net.addUplink(2, to: site.machine.host)
                try await net.filter(site.router, "drop")
                try await net.startHub()
                for machine in [site.machine, bert] { try await net.start(machine) }
                try await net.expectBulkTCP(site.machine, bert)
                try await bert.waitForEndpoint(of: "anna", "46.18.2.2")
                try await net.filter(site.router)
                try await net.keepSending(from: site.machine, to: bert)
                try await bert.waitForEndpoint(of: "anna", "45.18.2.2")
            }
        }

        @Test("Traffic follows the default route to LTE")
        func failoverToLTE() async throws {
            try await NetworkCase.run { net in
                let anna = try await net.anna().machine
                try await net.addUplink(2, to: anna.host)
                try await net.startHub()
                try await net.start(anna)
                try await anna.reaches(net.rosa)
                try await anna.host.ip("link set lan2 down")
                try await net.expectBulkTCP(anna, net.rosa)
            }
        }

        // MARK: - Filters

        @Test(
            "Machines behind NATs move to a relay if a filter drops WireGuard packets",
            arguments: ["iifname wan2", "oifname wan2"])
        func filterBetweenNATs(direction: String) async throws {
            try await NetworkCase.run { net in
                let (site, bert) = (try await net.anna(), try await net.bert().machine)
                try await net.startHub()
                for machine in [site.machine, bert] { try await net.start(machine) }
                try await site.machine.waitForDirectPath(to: "bert")
                try await site.machine.reaches(bert)
                try await net.filter(site.router, "\(direction) \(wireGuard) drop")
                try await net.expectBulkTCP(site.machine, bert)
                #expect(try await site.machine.path(to: "bert") == "relay")
            }
        }

        @Test("A machine joins through a filter for WireGuard", arguments: ["on", "off"])
        func filterFromTheStart(aes: String) async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                try await net.filter(site.router, "\(wireGuard) drop")
                try await net.startHub()
                try await net.start(site.machine, ["--aes", aes])
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test("Every command reports a tunnel that has no way left, until doctor's fix is applied")
        func filterWithoutTCP() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                let anna = site.machine
                try await net.startHub()
                try await net.start(anna)
                try await anna.reaches(net.rosa)
                try await net.filter(site.router, "\(wireGuard) drop", "meta l4proto tcp drop")
                try await net.keepSending(from: anna, to: net.rosa)
                try await eventually("doctor reports the tunnel") {
                    let report = try await anna.ask(["doctor", "--verbose"])
                    return report.status != 0 && report.output.contains("allow outbound TCP")
                }
                #expect(try await anna.ask(["peers"]).output.contains("failed"))
                let wait = try await anna.ask(["wait-for", "machine:rosa", "--timeout", "3"])
                #expect(wait.status != 0, "\(wait.output)")
                let metrics = try await anna.host.run([
                    "curl", "-s", "--unix-socket", anna.socket, "http://localhost/metrics",
                ])
                #expect(metrics.contains(#"edgevpn_peer_up{peer="rosa"} 0"#), "\(metrics)")

                try await net.filter(site.router, "\(wireGuard) drop")
                try await net.expectBulkTCP(anna, net.rosa)
                #expect(try await anna.ask(["doctor"]).status == 0)
            }
        }

        @Test(
            "A path that silently drops large datagrams carries TCP, over UDP if it can",
            arguments: [(1_100, nil), (860, nil), (576, "tcp")] as [(Int, String?)])
        func smallPath(mtu: Int, via: String?) async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                try await net.filter(site.router, "meta l4proto udp ip length > \(mtu) drop")
                for host in [site.machine.host, net.rosa.host] {
                    try await host.shell(
                        "for link in lan2 wan1; do ip link set $link gso_max_segs 1 || true; done")
                }
                try await net.startHub()
                try await net.start(site.machine)
                try await net.expectBulkTCP(site.machine, net.rosa)
                #expect(try await site.machine.peer("rosa").via == via)
            }
        }

        @Test("TCP takes over on a path without UDP that silently drops large packets")
        func smallPathWithoutUDP() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna(.noUDP)
                try await net.filter(site.router, "ip length > 1300 drop")
                try await site.machine.host.ip("link set lan2 gso_max_segs 1")
                try await net.rosa.host.ip("link set wan1 gso_max_segs 1")
                try await net.startHub()
                try await net.start(site.machine)
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test("A hub reports that another program has port 443, and takes the port once it is free")
        func occupiedTLSPort() async throws {
            try await NetworkCase.run { net in
                let anna = try await net.anna().machine
                let other = try net.rosa.host.start(["iperf3", "--server", "-4", "--port", "443"])
                try await eventually("the other program listens") {
                    try await net.rosa.host.run(["ss", "-Hltn"]).contains(":443")
                }
                try await net.startHub(["--relay-tls", "on"])
                let report = try await net.rosa.ask(["doctor", "--json"])
                #expect(report.status == 1)
                #expect(try findingCodes(in: report.output).contains("relay-tls-failed"))
                other.send(SIGKILL)
                try await net.start(anna, ["--transport", "tls"])
                try await net.expectBulkTCP(anna, net.rosa)
            }
        }

        @Test("UDP that is blocked in one direction gives way to TCP", arguments: ["iif", "oif"])
        func udpBlockedOneWay(direction: String) async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                try await net.filter(site.router, "\(direction)name wan2 meta l4proto udp drop")
                try await net.startHub()
                try await net.start(site.machine)
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test(
            "The transport option moves traffic to TCP or TLS and back", arguments: ["tcp", "tls"])
        func forcedTransport(transport: String) async throws {
            try await NetworkCase.run { net in
                let (anna, bert) = (try await net.anna().machine, try await net.bert().machine)
                try await net.startHub(["--relay-tls", transport == "tls" ? "on" : "off"])
                for machine in [anna, bert] { try await net.start(machine) }
                try await anna.waitForDirectPath(to: "bert")
                #expect(try await anna.ask(["set", "--transport", transport]).status == 0)
                try await net.expectBulkTCP(anna, bert)
                #expect(try await anna.path(to: "bert") == "relay")
                #expect(try await anna.peer("rosa").via == transport)
                #expect(try await anna.ask(["set", "--transport", "auto"]).status == 0)
                try await anna.waitForEndpoint(of: "bert", "45.18.3.2")
            }
        }

        @Test("Machines on an access point that isolates its clients use the hub")
        func clientIsolation() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                let bert = try #require(try await net.nat.addMachines(["bert"], to: site).first)
                try await #require(site.router).shell(
                    "for port in lan2 port3; do bridge link set dev $port isolated on; done")
                try await net.startHub()
                for machine in [site.machine, bert] { try await net.start(machine) }
                try await net.expectBulkTCP(site.machine, bert)
            }
        }

        // MARK: - Ways in

        @Test(
            "A forwarded port gives a direct path through a router that randomizes ports",
            arguments: [7_777, 5_555])
        func forwardedPort(port: Int) async throws {
            try await NetworkCase.run { net in
                let (site, bert) = (
                    try await net.anna(.symmetricRandom), try await net.bert().machine
                )
                try await net.forward(port, at: site)
                let advertised = port == 7_777 ? [] : ["--advertise-endpoint", "45.18.2.2:\(port)"]
                try await net.startHub()
                try await net.start(site.machine, ["--listen", "7777"] + advertised)
                try await net.start(bert)
                try await bert.waitForEndpoint(of: "anna", "45.18.2.2:\(port)")
                try await net.expectBulkTCP(bert, site.machine)
            }
        }

        @Test("A hub behind 1:1 NAT is reached at its public address")
        func oneToOneNAT() async throws {
            try await NetworkCase.run { net in
                let (anna, cloud) = (try await net.anna().machine, try await net.bert())
                try await #require(cloud.router).run([
                    "nft",
                    "table ip cloud { chain in { type nat hook prerouting priority -100; "
                        + "iifname wan3 dnat to 192.168.3.2; }; }",
                ])
                try await net.start(cloud.machine, ["--listen", "7001"], peer: nil)
                try await net.start(anna, peer: "45.18.3.2:7001")
                try await net.expectBulkTCP(anna, cloud.machine)
            }
        }

        @Test("Another VPN is used only while neither a direct path nor a relay works")
        func anotherVPN() async throws {
            try await NetworkCase.run { net in
                let (site, other) = (try await net.anna(), try await net.bert())
                let (anna, bert) = (site.machine, other.machine)
                try await net.lab.cable("side", anna.host, bert.host)
                for (machine, own, far) in [(anna, 2, 3), (bert, 3, 2)] {
                    try await machine.host.shell(
                        """
                        ip addr add 169.254.0.\(own)/16 dev side
                        ip link add vpn up type vxlan id 1 remote 169.254.0.\(far) dev side dstport 4789
                        ip addr add 100.90.0.\(own)/16 dev vpn
                        """)
                }
                try await net.startHub()
                for machine in [anna, bert] { try await net.start(machine) }
                try await anna.waitForEndpoint(of: "bert", "45.18.3.2")
                try await bert.waitForEndpoint(of: "anna", "45.18.2.2")
                try await net.nat.separate(site, other)
                try await net.expectBulkTCP(anna, bert)
                try await anna.waitForPath(to: "bert", "through a relay") { $0.path == "relay" }
                try await net.rosa.host.ip("route add blackhole 45.18.3.0/24")
                try await net.expectBulkTCP(anna, bert)
                try await anna.waitForEndpoint(of: "bert", "100.90.0.3")
            }
        }

        @Test(
            "NAT64 works with the well-known prefix if DNS reveals none, also without UDP",
            arguments: [nil, "tcp"] as [String?])
        func wellKnownNAT64(via: String?) async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna(via == nil ? .portRestricted : .noUDP)
                try await net.makeIPv6Only(site, prefix: "64:ff9b::")
                try await net.startHub()
                try await net.start(site.machine)
                try await net.expectBulkTCP(site.machine, net.rosa)
                #expect(try await site.machine.peer("rosa").via == via)
            }
        }

        @Test("NAT64 reaches the hub beside an IPv4 default route that leads nowhere")
        func nat64WithDeadIPv4() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                try await net.makeIPv6Only(site, prefix: "2001:db8:64::")
                try await site.machine.host.shell(
                    "ip addr add 192.168.2.2/24 dev lan2; ip route add default via 192.168.2.1")
                try await net.filter(site.router, "ip saddr 192.168.2.2 drop")
                let hosts = try net.hosts("2001:db8:64::c000:aa ipv4only.arpa\n")
                try await net.startHub()
                try await net.start(site.machine, hosts: hosts)
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        @Test("A machine with a CLAT reaches an IPv4 hub")
        func clat() async throws {
            try await NetworkCase.run { net in
                let site = try await net.anna()
                let host = site.machine.host
                try await net.makeIPv6Only(site, prefix: "2001:db8:64::")
                try await #require(site.router).ip("route add 2001:db8:c1a7::/64 via 2001:db8:2::2")
                try await host.shell("sysctl -w net.ipv6.conf.all.forwarding=1")
                try await net.translate(
                    on: host, prefix: "2001:db8:64::", own: ("192.0.0.2", "2001:db8:c1a7::2"),
                    maps: ["192.0.0.1 2001:db8:c1a7::3"], routes: ["2001:db8:c1a7::3/128"])
                try await host.shell(
                    "ip addr add 192.0.0.1/32 dev xlat; ip route add default dev xlat")
                try await net.startHub()
                try await net.start(site.machine)
                try await net.expectBulkTCP(site.machine, net.rosa)
            }
        }

        // MARK: - Changes

        @Test("A hub on dynamic DNS is found again well before the regular lookup")
        func dynamicDNS() async throws {
            try await NetworkCase.run { net in
                let anna = try await net.anna().machine
                let hosts = try net.hosts("45.18.1.2 hub.example.org\n")
                try await net.startHub()
                try await net.start(anna, peer: "hub.example.org:7001", hosts: hosts)
                try await anna.reaches(net.rosa)
                try await net.rosa.host.shell(
                    """
                    ip addr flush dev wan1
                    ip addr add 45.18.1.77/24 dev wan1
                    ip route add default via 45.18.1.1
                    """)
                _ = try net.hosts("45.18.1.77 hub.example.org\n")
                try await anna.reaches(net.rosa, within: .seconds(30))
                try await net.expectBulkTCP(anna, net.rosa)
            }
        }

        @Test("Traffic resumes after a router restarts", arguments: [false, true])
        func routerRestart(getsNewAddress: Bool) async throws {
            try await NetworkCase.run { net in
                let (site, bert) = (try await net.anna(), try await net.bert().machine)
                try await net.startHub()
                for machine in [site.machine, bert] { try await net.start(machine) }
                try await site.machine.waitForDirectPath(to: "bert")
                try await getsNewAddress ? site.renumber(last: 77) : site.reboot()
                try await net.expectBulkTCP(site.machine, bert)
            }
        }
    }
}
