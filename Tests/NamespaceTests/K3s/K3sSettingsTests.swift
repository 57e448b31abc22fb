import Foundation
import Prerequisites
import Testing

/// A dual-stack cluster on a LAN without a default route. The servers' files disagree about
/// `supervisor-metrics`, and the agent's file has server-only keys and no networks.
///
///     n1    n2    n3      172.31.78.1 to .3 on eth0
///      +--switch--+
@Suite("K3s settings", .serialized, .needsLab) struct K3sSettingsTests {
    @Test("A joining server and agent adopt the founder's settings")
    func joinersAdoptFounderSettings() async throws {
        try await withClusterLab(
            count: 3, policy: ["--nodes", "3", "--disk-losses", "0"], kind: .k3s
        ) { cluster in
            let (server, agent) = (cluster.nodes[0], cluster.nodes[2])
            let servers = Array(cluster.nodes[..<2])
            for node in servers {
                try node.configure(
                    "config.yaml",
                    """
                    cluster-cidr: 10.42.0.0/16,fd00:42::/56
                    service-cidr: 10.53.0.0/16,fd00:53::/112
                    supervisor-metrics: \(node === server)

                    """)
            }
            try agent.configure("config.yaml", "disable: [traefik]\nflannel-backend: vxlan\n")
            try await cluster.start(servers)
            try agent.start(["--role", "agent"])
            try await cluster.settle(cluster.nodes, servers: 2, agents: 1, within: .seconds(240))
            for node in cluster.nodes {
                #expect(try await node.host.ip("route get 10.53.0.1").contains("dev edgevpn0"))
                #expect(try await node.host.ip("route get fd00:53::1").contains("dev edgevpn0"))
            }

            try await eventually("the agent has routes to pods", within: .seconds(60)) {
                try await agent.host.ip("-6 route").contains("fd00:42:")
            }
            let ranges = try await server.kubectl([
                "get", "nodes", "--no-headers", "-o", "custom-columns=P:.spec.podCIDRs[*]",
            ])
            #expect(ranges.output.contains("10.42.0.0/24,fd00:42::/64\n"), "\(ranges.output)")
            let subnetFile = "\(agent.directory)/flannel/subnet.env"
            #expect(agent.text(of: subnetFile).contains("FLANNEL_IPV6_SUBNET=fd00:42:"))

            let left = try await agent.ask(["cluster", "leave"])
            #expect(left.status == 0, "\(left.output)")
            try await eventually("the agent's data is moved", within: .seconds(60)) {
                !FileManager.default.fileExists(atPath: agent.dropIn)
            }
            #expect(!FileManager.default.fileExists(atPath: subnetFile))
            try await eventually("the pod routes are gone") {
                let routes = try await agent.host.ip("route") + agent.host.ip("-6 route")
                return !["10.42.", "10.53.", "fd00:42:", "fd00:53:"].contains {
                    routes.contains($0)
                }
            }

            let rejoined = try await agent.ask(["cluster", "rejoin"])
            #expect(rejoined.status == 0, "\(rejoined.output)")
            #expect(FileManager.default.fileExists(atPath: agent.dropIn))
        }
    }
}
