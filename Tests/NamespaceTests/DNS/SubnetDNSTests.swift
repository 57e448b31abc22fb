// A LAN with its own DNS server, behind rita. anna and bert are remote:
//
//     anna, bert ---- lan0 ---- rita ---- lan1 ---- server for home.lan 192.168.7.9

import Foundation
import Testing

extension MeshTests {
    @Suite("DNS for subnet routes")
    struct SubnetDNSTests {
        @Test("A subnet's DNS suffix resolves only on nodes that accept its route")
        func subnetDNSRequiresAcceptedRoute() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert", "rita"])
                let (anna, bert, rita) = (machines[0], machines[1], machines[2])
                let server = try await mesh.lab.host("server")
                _ = try await mesh.lab.lan("lan1", [rita.host, server])
                try await rita.host.ip("addr add 192.168.7.1/24 dev lan1")
                try await server.ip("addr add 192.168.7.9/24 dev lan1")
                _ = try server.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--bind-interfaces",
                    "--listen-address=192.168.7.9",
                    "--address=/#/192.168.7.9",
                    "--ptr-record=9.7.168.192.in-addr.arpa,printer.home.lan",
                ])
                let router = try await rita.up([
                    "--route", "192.168.7.0/24", "--route-dns", "home.lan=192.168.7.9",
                    "--route-dns", "corp.example=192.168.7.9", "--route-dns",
                    "lab.internal=192.168.7.9",
                ])
                // anna's own --dns-route takes precedence, and bert does not accept the route.
                _ = try await anna.up([
                    "--accept-routes", "192.168.0.0/16", "--dns-route", "example=127.0.0.1:5399",
                ])
                _ = try await bert.up()
                for machine in [anna, bert] { try await machine.waitForPeer(rita, "alive") }
                let address = try #require(try await anna.status().node.ipv4)
                try await eventually("anna finds the printer") {
                    try await anna.resolve("printer.home.lan", "A", at: address).data
                        == ["192.168.7.9"]
                }
                #expect(
                    try await anna.resolve("9.7.168.192.in-addr.arpa", "PTR", at: address).data
                        == ["printer.home.lan."])
                #expect(
                    try await anna.resolve("www.corp.example", "A", at: address, tries: 1).code
                        != "NOERROR")
                #expect(
                    try await anna.resolve("nobody.lab.internal", "A", at: address).code
                        == "NXDOMAIN")
                let other = try #require(try await bert.status().node.ipv4)
                #expect(
                    try await bert.resolve("printer.home.lan", "A", at: other, tries: 1).code
                        != "NOERROR")

                // A mesh record can also point into the subnet.
                #expect(try await rita.ask(["dns", "add", "printer", "192.168.7.9"]).status == 0)
                try await eventually("anna finds the name that rita published") {
                    try await anna.resolve("printer.lab.internal", "A", at: address).data
                        == ["192.168.7.9"]
                }
                let stray = try await rita.ask(["dns", "add", "stray", "192.168.99.9"])
                #expect(stray.status == 0 && stray.output.contains("no node advertises a subnet"))

                // anna's own upstream would resolve the name to another address.
                _ = try anna.host.start([
                    "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file",
                    "--no-resolv", "--no-hosts", "--port=5300", "--address=/#/192.0.2.66",
                ])
                let upstream = "127.0.0.1:5300"
                #expect(try await anna.ask(["set", "--dns-upstream", upstream]).status == 0)
                try await eventually("anna uses the upstream") {
                    try await anna.resolve("www.test", "A", at: address).data == ["192.0.2.66"]
                }
                router.send(SIGTERM)
                try await anna.waitForPeer(rita, "left")
                try await Task.sleep(for: .seconds(3))
                #expect(
                    try await anna.resolve("nas.home.lan", "A", at: address, tries: 1).data == [])
            }
        }
    }
}
