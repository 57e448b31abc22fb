// Two sites and a client, all with the LAN 192.168.1.0/24:
//
//     anna ---- lan0 ---- rita ---- lan1 ---- plc1 192.168.1.9, advertised as 10.201.1.9
//                 \------ rosa ---- lan2 ---- plc2 192.168.1.9, advertised as 10.201.2.9

import Foundation
import Testing

extension MeshTests {
    @Suite("Mapped subnet routes")
    struct MappedRouteTests {
        @Test("Sites with the same LAN are reached and resolved under their advertised prefixes")
        func sitesWithTheSameLAN() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "rita", "rosa"])
                let anna = machines[0]
                try await mesh.lab.cable("home", anna.host, try await mesh.lab.host("home"))
                try await anna.host.ip("addr add 192.168.1.9/24 dev home")
                for site in 1...2 { try await startSite(site, router: machines[site], mesh) }
                _ = try await anna.up(["--accept-routes", "all"])
                let server = try #require(try await anna.status().node.ipv6)
                for site in 1...2 {
                    let (name, address) = ("plc.cell\(site).lan", "10.201.\(site).9")
                    try await eventually("\(name) resolves to \(address)") {
                        try await anna.resolve(name, "A", at: server).data == [address]
                    }
                    let reverse = try await anna.resolve(
                        "9.\(site).201.10.in-addr.arpa", "PTR", at: server)
                    #expect(reverse.data == ["\(name)."])
                    #expect(try await anna.host.pings(address, within: replyLimit))
                }
                for machine in [anna, machines[1]] {
                    let status = try await machine.ask(["status"]).output
                    #expect(
                        status.contains("10.201.1.0/24 (mapped to LAN 192.168.1.0/24)"), "\(status)"
                    )
                }

                try await machines[1].host.ip("link set lan1 down")
                try await eventually("the router withdraws the route when it loses the real LAN") {
                    try await !anna.host.ip("route").contains("10.201.1.0/24 dev")
                }
                #expect(try await anna.host.ip("route").contains("unreachable 10.201.1.0/24"))
            }
        }

        private func startSite(_ site: Int, router: MeshMachine, _ mesh: MeshLab) async throws {
            let (lan, advertised) = ("192.168.1.0/24", "10.201.\(site).0/24")
            let plc = try await mesh.lab.host("plc\(site)")
            try await mesh.lab.cable("lan\(site)", router.host, plc)
            try await router.host.ip("addr add 192.168.1.1/24 dev lan\(site)")
            try await plc.ip("addr add 192.168.1.9/24 dev lan\(site)")
            _ = try plc.start([
                "dnsmasq", "-k", "-u", "root", "--conf-file=/dev/null", "--pid-file", "--no-resolv",
                "--no-hosts", "--host-record=plc.cell\(site).lan,192.168.1.9",
            ])
            _ = try await router.up([
                "--route", "\(lan)=\(advertised)", "--route-dns", "cell\(site).lan=192.168.1.9",
            ])
        }
    }
}
