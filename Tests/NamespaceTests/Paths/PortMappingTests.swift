// A router that runs miniupnpd, as home routers do. Without a mapping, the member behind it has no
// direct path to its peer:
//
//     anna --- router with miniupnpd ------+
//                                          +--- core --- rosa, public
//     bert --- symmetric router -----------+

import Foundation
import Testing

extension MeshTests {
    @Suite("Port mapping")
    struct PortMappingTests {
        /// The protocol that the router supports.
        enum RouterMappingProtocol: String, CaseIterable, Sendable {
            case pcp = "PCP"
            case natPMP = "NAT-PMP"
            case upnp = "UPnP"
        }

        @Test(
            "A mapped port gives a direct path where hole punching fails",
            arguments: RouterMappingProtocol.allCases)
        func portMappingGivesDirectPath(_ speech: RouterMappingProtocol) async throws {
            try await withMesh { mesh in
                var gateway: Gateway?
                let trio = try await mesh.startNATTrio(
                    .portRestricted, .symmetricRandom
                ) { gateway = try await Gateway($0, speech) }
                let router = try #require(gateway)
                try await eventually("the gateway maps a port for anna") {
                    let node = try await trio.anna.status().node
                    return node.mapped?.hasPrefix("45.18.2.2:") == true
                        && node.mappedBy == speech.rawValue
                }
                #expect(try await router.mappings() == 1)
                try await trio.anna.waitForDirectPath(to: "bert")
                try await trio.bert.waitForDirectPath(to: "anna")
                try await trio.bert.reaches(trio.anna)
                let doctor = try await trio.anna.ask(["doctor", "--verbose"]).output
                #expect(doctor.contains("the gateway forwards 45.18.2.2:"))
                trio.annaProcess.send(SIGTERM)
                try await trio.annaProcess.end(within: waitLimit)
                try await eventually("the port is given back") {
                    try await router.mappings() == 0
                }
            }
        }

        /// The router loses its mappings and may not announce it.
        @Test(
            "The mapping is restored after the gateway restarts",
            arguments: RouterMappingProtocol.allCases)
        func mappingIsRestoredAfterGatewayRestart(_ speech: RouterMappingProtocol) async throws {
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let site = try await nat.site(2, .portRestricted, name: "anna")
                var gateway = try await Gateway(site, speech)
                _ = try await site.machine.up(["--no-mdns"])
                // The gateway adds its rule before it responds, so wait for the node.
                try await eventually("a port is mapped") {
                    try await site.machine.status().node.mappedBy == speech.rawValue
                }
                try await gateway.stop()
                gateway = try await Gateway(site, speech)
                // A UPnP gateway is polled once a minute and rediscovered if it does not respond.
                let limit = Duration.seconds(speech == .upnp ? 150 : 40)
                try await eventually("it is mapped again", within: limit) {
                    guard try await gateway.mappings() == 1 else { return false }
                    return try await site.machine.status().node.mappedBy == speech.rawValue
                }
            }
        }

        @Test("No port is mapped with --port-mapping off")
        func noMappingWhenDisabled() async throws {
            try await withMesh { mesh in
                let nat = try await NATLab(mesh)
                let site = try await nat.site(2, .portRestricted, name: "anna")
                let gateway = try await Gateway(site, .pcp)
                _ = try await site.machine.up(["--no-mdns", "--port-mapping", "off"])
                // Longer than mapping a port takes.
                try await Task.sleep(for: .seconds(5))
                #expect(try await gateway.mappings() == 0)
            }
        }
    }
}

/// miniupnpd on the router of a site.
private struct Gateway {
    private let router: LabHost
    private let daemon: LabProcess

    init(_ site: NATSite, _ speech: MeshTests.PortMappingTests.RouterMappingProtocol) async throws {
        let program = "\(ResolverLab.packages)/miniupnpd-nftables/usr/sbin/miniupnpd"
        guard FileManager.default.fileExists(atPath: program) else {
            throw LabFailure("miniupnpd is missing: .scripts/packages tests unpacks it")
        }
        router = try #require(site.router)
        let index = site.index
        let lab = router.lab
        // Emulate a gateway without PCP by dropping version 2 requests.
        let deafness = speech == .natPMP ? "udp dport 5351 @th,64,8 2 drop" : ""
        let rules = try lab.file(
            "nft-upnp\(index)",
            """
            table inet filter
            delete table inet filter
            table inet filter {
                chain miniupnpd { }
                chain prerouting_miniupnpd { }
                chain postrouting_miniupnpd { }
                chain forward {
                    type filter hook forward priority 0
                    jump miniupnpd
                }
                chain prerouting {
                    type nat hook prerouting priority -100
                    jump prerouting_miniupnpd
                }
                chain postrouting {
                    type nat hook postrouting priority 90
                    jump postrouting_miniupnpd
                }
                chain input {
                    type filter hook input priority 0
                    \(deafness)
                }
            }
            """)
        try await router.run(["nft", "-f", rules])
        let settings = try lab.file(
            "miniupnpd\(index)",
            """
            lease_file=
            ext_ifname=wan\(index)
            listening_ip=lan\(index)
            enable_natpmp=\(speech == .upnp ? "no" : "yes")
            enable_upnp=yes
            secure_mode=yes
            system_uptime=no
            upnp_table_name=filter
            upnp_nat_table_name=filter
            upnp_forward_chain=miniupnpd
            upnp_nat_chain=prerouting_miniupnpd
            upnp_nat_postrouting_chain=postrouting_miniupnpd
            uuid=6dcd9a06-5f3b-4d11-a0c5-9a0b3e4f1c2d
            allow 1024-65535 192.168.\(index).0/24 1024-65535
            deny 0-65535 0.0.0.0/0 0-65535

            """)
        daemon = try router.start([
            program, "-d", "-f", settings, "-P", "\(lab.directory)/miniupnpd\(index).pid",
        ])
        try await daemon.waitForOutput("HTTP listening on port")
    }

    func stop() async throws {
        daemon.send(SIGKILL)
        try await daemon.end(within: waitLimit)
    }

    /// Returns the number of mapped ports.
    func mappings() async throws -> Int {
        let rules = try await router.run([
            "nft", "list", "chain", "inet", "filter", "prerouting_miniupnpd",
        ])
        return rules.split(separator: "\n").count { $0.contains("dnat") }
    }
}
