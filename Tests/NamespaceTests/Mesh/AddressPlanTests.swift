// Machines with other routes that overlap the mesh's address range (10.1.0.0/16 here).

import Foundation
import Testing

extension MeshTests {
    @Suite("Address range conflicts")
    struct AddressPlanTests {
        @Test("Nodes reach each other over IPv4 despite an existing 10.0.0.0/8 route")
        func wideRoute() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                for machine in machines {
                    try await machine.host.ip("route add 10.0.0.0/8 via 192.168.60.9 dev lan0")
                    _ = try await machine.up()
                }
                for machine in machines {
                    #expect(try await machine.status().node.ipv4?.hasPrefix("10.1.") == true)
                }
                try await machines[0].reaches(machines[1])
                try await machines[1].reaches(machines[0])
            }
        }

        @Test("A node reports a conflicting route and gets its address once the route is removed")
        func narrowRoute() async throws {
            try await withMesh { mesh in
                let machines = try await mesh.lan(["anna", "bert"])
                let (anna, bert) = (machines[0], machines[1])
                try await anna.host.ip("route add 10.1.7.0/24 via 192.168.60.9 dev lan0")
                for machine in machines { _ = try await machine.up() }
                try await bert.reaches(anna)
                #expect(try await anna.status().node.ipv4 == nil)
                for command in ["status", "doctor"] {
                    let said = try await anna.ask([command]).output
                    #expect(said.contains("10.1.7.0/24 on lan0"), "\(said)")
                    #expect(said.contains("remove that route"), "\(said)")
                }
                try await anna.host.ip("route delete 10.1.7.0/24")
                // A node that missed the kernel's notification would need its poll, every 30 s.
                try await eventually("anna has an IPv4 address", within: .seconds(12)) {
                    try await anna.status().node.ipv4 != nil
                }
                try await bert.reaches(anna)
                try await anna.reaches(bert)
                #expect(try await !anna.ask(["status"]).output.contains("10.1.7.0/24"))
            }
        }

        @Test("The cluster bootstraps in another address range if the default overlaps a LAN")
        func bootstrapAvoidsOverlappingLAN() async throws {
            try await withClusterLab(count: 3, policy: ["--nodes", "3", "--servers", "3"]) {
                cluster in
                let other = cluster.nodes[1]
                try await other.host.ip("route add 10.1.0.0/16 via 172.31.78.9 dev eth0")
                try await other.host.run(["sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1"])
                try await cluster.start(cluster.nodes)
                let statuses = try await cluster.settle(
                    cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
                let plans = Set(
                    statuses.map { status in
                        status.node.ipv4?.split(separator: ".").prefix(2).joined(separator: ".")
                    })
                #expect(plans.count == 1)
                #expect(!plans.contains("10.1") && !plans.contains(nil), "\(plans)")
                // Doctor's firewall probe must also use an address in the new range.
                let said = try await other.ask(["doctor", "--verbose"]).output
                #expect(!said.contains("the firewall of"), "\(said)")
            }
        }
    }
}
