import Foundation
import Prerequisites
import Testing

/// `OLD_BINARY` is the previous release, which `.scripts/test long` builds.
@Suite("A cluster with the previous release", .needsLab)
struct PreviousReleaseTests {
    @Test(
        "It forms with either release as the founder, and survives a rolling upgrade",
        arguments: [[0], [1, 2]])
    func formsAndUpgrades(oldMachines: [Int]) async throws {
        let old = try #require(
            ProcessInfo.processInfo.environment["OLD_BINARY"], "set OLD_BINARY to that binary")
        try await withClusterLab(count: 3, policy: ["--nodes", "1"]) { cluster in
            let nodes = cluster.nodes
            for index in oldMachines { nodes[index].binary = old }
            try await cluster.start([nodes[0]])
            try await eventually("the node accepts cluster init") {
                try await nodes[0].ask(["cluster", "init"]).status == 0
            }
            try await cluster.start(Array(nodes[1...]))
            try await cluster.settle(nodes, servers: 1, agents: 2, within: .seconds(120))
            try await cluster.waitForPlan(toReach: 3, changes: 2)
            let scaled = try await nodes[0].ask([
                "cluster", "scale", "--servers", "3", "--yes", "--admin-key", cluster.adminKey,
            ])
            try #require(scaled.status == 0, "\(scaled.output)")
            try await expectHealthy(cluster, writing: "mixed")
            func renames() -> [Int] { nodes.map { $0.log.ranges(of: "backup location").count } }
            let before = renames()

            for node in oldMachines.map({ nodes[$0] }) {
                node.daemon?.send(SIGTERM)
                try await node.daemon?.end(within: waitLimit)
                node.binary = nil
                try node.start()
                try await expectHealthy(cluster, writing: "after-\(node.name)")
            }
            for node in nodes {
                let address = try #require(try await node.status()?.node.ipv4)
                let value = try await node.etcdctl(["get", "mixed"], at: [address]).output
                #expect(value.contains("value of n3"))
            }
            #expect(renames() == before)
        }
    }

    private func expectHealthy(_ cluster: ClusterLab, writing key: String) async throws {
        let statuses = try await cluster.settle(
            cluster.nodes, servers: 3, agents: 0, within: .seconds(180))
        for (node, status) in zip(cluster.nodes, statuses) {
            try await eventually("\(node.name) writes, and is healthy", within: .seconds(120)) {
                guard try await node.canUse([status.node.ipv4 ?? ""], key: key) else {
                    return false
                }
                return try await node.ask(["doctor"]).output.contains("healthy: 3 servers")
            }
        }
    }
}
