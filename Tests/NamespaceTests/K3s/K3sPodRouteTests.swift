import Foundation
import Testing

/// K3s that was founded with flannel's VXLAN, and that its operator moves to `host-gw`.
///
///     n1    n2      172.31.78.1 and .2 on eth0
///      +-switch-+
@Suite(.serialized) struct K3sPodRouteTests {
    @Test func podNetworksAreRoutesOfTheMesh() async throws {
        try await withClusterLab(
            count: 2, policy: ["--nodes", "2", "--servers", "1"], kind: .k3s
        ) { cluster in
            for node in cluster.nodes {
                try node.configure("config.yaml", "flannel-backend: vxlan\n")
            }
            try await cluster.start(cluster.nodes)
            try await cluster.settle(cluster.nodes, servers: 1, agents: 1, within: .seconds(240))
            for node in cluster.nodes {
                try await eventually("\(node.name) has VXLAN", within: .seconds(60)) {
                    try await node.host.ip("link").contains("flannel.1")
                }
            }
            for node in cluster.nodes {
                try node.configure("config.yaml.d/95-pods.yaml", "flannel-backend: host-gw\n")
                // What a reboot does.
                node.killEverything()
                try await node.daemon?.end(within: .seconds(5))
                try await node.host.ip("link delete flannel.1")
            }
            try await cluster.start(cluster.nodes)
            try await cluster.settle(cluster.nodes, servers: 1, agents: 1, within: .seconds(240))
            for (node, other) in zip(cluster.nodes, cluster.nodes.reversed()) {
                let route = try await podRoute(from: node, to: other)
                // The daemon dies alone and finds K3s' route again.
                node.daemon?.send(SIGKILL)
                try await node.daemon?.end(within: .seconds(5))
                try node.start()
                #expect(try await podRoute(from: node, to: other) == route)
                #expect(try await !node.host.ip("link").contains("flannel.1"))
            }
        }
    }

    /// The line of the kernel's table, once `status` says that packets take it.
    private func podRoute(from node: ClusterNode, to other: ClusterNode) async throws -> Substring?
    {
        var status = ""
        do {
            try await eventually(
                "\(node.name) reaches the pods of \(other.name)", within: .seconds(60)
            ) {
                status = try await node.ask(["status"]).output
                return status.split(separator: "\n").contains {
                    $0.contains("10.42.") && $0.hasSuffix(" on \(other.name)")
                }
            }
        } catch {
            let routes = try await node.host.ip("route")
            throw LabFailure("\(error)\n\(status)\n\(routes)\n\(node.lastWords)")
        }
        return try await node.host.ip("route").split(separator: "\n").first {
            $0.hasPrefix("10.42.") && $0.contains("via 10.1.") && $0.contains("dev edgevpn0")
        }
    }
}
