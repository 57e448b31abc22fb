import Foundation
import Prerequisites
import Testing

@Suite("A founder returns from a disk image of the time when it was the only server", .needsLab)
struct DiskImageLabTests {
    @Test("It does not replace the servers that boot after it")
    func bootsFirst() async throws {
        try await withOldFounder { cluster in
            let nodes = cluster.nodes
            func renames() -> [Int] { nodes.map { $0.log.ranges(of: "backup location").count } }
            let before = renames()
            for node in nodes[1...] {
                node.killAllProcesses()
                try await node.daemon?.end(within: waitLimit)
            }
            try await cluster.start([nodes[0]])
            try await nodes[0].succeed(["wait-for", "cluster", "--timeout", "60"])
            try await cluster.start([nodes[1]])
            try await nodes[0].waitForFinding("other-history")
            try await cluster.start([nodes[2]])
            try await waitForValue(of: "later", on: nodes[1])
            #expect(renames() == before)
        }
    }

    @Test("The servers that kept running do not overwrite its writes")
    func bootsBesideOthers() async throws {
        try await withOldFounder { cluster in
            let (founder, other) = (cluster.nodes[0], cluster.nodes[1])
            try await cluster.start([founder])
            try await write("own", on: founder)
            try await eventually("the split is reported") { founder.log.contains("split brain") }
            try await write("latest", on: other)
            try await waitForValue(of: "own", on: founder)
            #expect(try await !has("later", on: founder))
            #expect(try await !has("own", on: other))
        }
    }

    /// Grows a cluster from one server to three, writes the key `later`, and stops the founder with its
    /// old disk.
    private func withOldFounder(_ body: (ClusterLab) async throws -> Void) async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "1"]) { cluster in
            let (nodes, founder) = (cluster.nodes, cluster.nodes[0])
            let image = founder.directory + "/image"
            try await cluster.start([founder])
            try await eventually("the node accepts cluster init") {
                try await founder.ask(["cluster", "init"]).status == 0
            }
            try await cluster.settle([founder], servers: 1, agents: 0, within: .seconds(120))
            try await cluster.start(Array(nodes[1...]))
            try await cluster.settle(nodes, servers: 1, agents: 2, within: .seconds(120))
            try await cluster.waitForPlan(toReach: 3, changes: 2)
            try await founder.host.run(["cp", "-a", "--sparse=always", founder.state, image])
            try await founder.succeed([
                "cluster", "scale", "--servers", "3", "--yes", "--admin-key", cluster.adminKey,
            ])
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(120))
            try await write("later", on: nodes[1])
            try await waitForValue(of: "later", on: nodes[2])
            founder.killAllProcesses()
            try await founder.daemon?.end(within: waitLimit)
            try await founder.host.run(["rm", "-r", founder.state])
            try await founder.host.run(["mv", image, founder.state])
            try await body(cluster)
        }
    }

    private func write(_ key: String, on node: ClusterNode) async throws {
        try await eventually("\(node.name) writes \(key)") {
            guard let address = try await node.status()?.node.ipv4 else { return false }
            return try await node.canUse([address], key: key)
        }
    }

    private func has(_ key: String, on node: ClusterNode) async throws -> Bool {
        guard let address = try await node.status()?.node.ipv4 else { return false }
        return try await node.etcdctl(["get", key], at: [address]).output.contains("value of")
    }

    private func waitForValue(of key: String, on node: ClusterNode) async throws {
        try await eventually("\(node.name) serves \(key)", within: .seconds(90)) {
            try await has(key, on: node)
        }
    }
}
