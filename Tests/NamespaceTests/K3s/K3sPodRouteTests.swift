import Foundation
import Prerequisites
import Testing

/// A K3s cluster that is bootstrapped with flannel's VXLAN backend and then switched to `host-gw`.
///
///     n1    n2      172.31.78.1 and .2 on eth0
///      +-switch-+
@Suite("K3s pod routes", .serialized, .needsLab) struct K3sPodRouteTests {
    @Test("Pod networks are routed over the mesh after a switch from VXLAN to host-gw")
    func podNetworksAreRoutedOverMesh() async throws {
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
                // Simulate a reboot.
                node.killAllProcesses()
                try await node.daemon?.end(within: waitLimit)
                try await node.host.ip("link delete flannel.1")
            }
            try await cluster.start(cluster.nodes)
            try await cluster.settle(cluster.nodes, servers: 1, agents: 1, within: .seconds(240))
            for (node, other) in zip(cluster.nodes, cluster.nodes.reversed()) {
                let route = try await podRoute(from: node, to: other)
                // A restarted daemon adopts K3s' route.
                node.daemon?.send(SIGKILL)
                try await node.daemon?.end(within: waitLimit)
                try node.start()
                #expect(try await podRoute(from: node, to: other) == route)
                #expect(try await !node.host.ip("link").contains("flannel.1"))
            }
        }
    }

    /// Returns the kernel's route once `status` reports it as active.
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
            throw LabFailure("\(error)\n\(status)\n\(routes)")
        }
        return try await node.host.ip("route").split(separator: "\n").first {
            $0.hasPrefix("10.42.") && $0.contains("via 10.1.") && $0.contains("dev edgevpn0")
        }
    }
}
