import Foundation
import Prerequisites
import Testing

/// Restores and rebuilds that leave two histories, with a real etcd.
@Suite("Two histories of a cluster", .needsLab) struct HistoryLabTests {
    @Test("A restore on a cut-off server does not replace the servers that have a quorum")
    func restoreOnCutOffServer() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let (nodes, key) = (cluster.nodes, ["--admin-key", cluster.adminKey])
            try await cluster.start(nodes)
            let addresses = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(120)
            )
            .map { try #require($0.node.ipv4) }
            try await cluster.split([nodes[2]])
            let restore = ["cluster", "restore", "--without", "n1", "--without", "n2"]
            let preview = try await nodes[2].ask(restore + ["--dry-run"])
            #expect(preview.status == 0 && preview.output.contains("n1, n2"), "\(preview.output)")
            #expect(!nodes[2].log.contains("resetting") && nodes[2].datastore() != nil)
            try await nodes[2].succeed(restore)
            try await eventually("the majority writes") {
                try await nodes[0].canUse([addresses[0]], key: "later")
            }

            try await cluster.heal([nodes[2]])
            for node in nodes { try await node.waitForFinding("alarm") }
            let again = try await nodes[2].ask(["cluster", "restore", "--dry-run"]).output
            #expect(again.contains("another history of the cluster has a quorum"), "\(again)")
            let client = try await nodes[1].ask(["cluster", "env"]).output
            #expect(
                addresses.map { client.contains("//\($0):") } == [true, true, false], "\(client)")
            let rejoin = try await nodes[1].ask(["cluster", "rejoin", "--yes"])
            #expect(rejoin.status == 3 && rejoin.output.contains("two histories"), "\(rejoin)")
            let leave = try await nodes[1].ask(["cluster", "leave", "--yes"])
            #expect(leave.status == 3 && leave.output.contains("two histories"), "\(leave)")
            let founder = try #require(try await nodes[0].status()?.cluster.founder)
            let ambiguous = try await nodes[0].ask(["cluster", "keep", founder] + key)
            #expect(ambiguous.status == 3 && ambiguous.output.contains("several histories"))
            try await nodes[0].keepOwnHistory(over: [nodes[2]], keyOptions: key)
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(180))
            let later = try await nodes[2].etcdctl(["get", "later"], at: [addresses[2]])
            #expect(later.output.contains("value of"), "\(later.output)")
        }
    }

    @Test("An old server without a quorum keeps its data, and does not disturb the rebuilt cluster")
    func oldServerReturns() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3", "--disk-losses", "0"]) {
            cluster in
            let (old, new) = (Array(cluster.nodes[..<2]), cluster.nodes[2])
            let copy = "\(cluster.lab.directory)/copy.backup"
            try await cluster.start(old)
            try await cluster.settle(old, servers: 2, agents: 0, within: .seconds(120))
            try await old[0].succeed(["cluster", "backup", "save", copy])
            for node in old {
                node.killAllProcesses()
                try await node.daemon?.end(within: waitLimit)
            }
            try new.start()
            try await eventually("the new node starts") { try await new.status() != nil }
            try await new.succeed([
                "cluster", "restore", copy, "--yes", "--admin-key", cluster.adminKey,
            ])

            try old[0].start()
            try await new.waitForFinding("other-history")
            try await old[0].waitForFinding("alarm")
            try await new.succeed(["wait-for", "cluster", "--timeout", "30"])
            _ = try await new.fencingNumber()
            #expect(old[0].renamedData == 0)
            try await old[0].succeed(["cluster", "rejoin", "--yes"])
            try await cluster.settle([new, old[0]], servers: 2, agents: 0, within: .seconds(120))
            #expect(old[0].renamedData == 1)
        }
    }
}

extension ClusterNode {
    /// How often this machine has given up its data.
    var renamedData: Int {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: state)) ?? []
        return names.count { $0.hasPrefix("cluster.fenced-") }
    }

    /// Waits until `servers` have given up their data, and runs the command that `doctor` prints
    /// here if one of them keeps it.
    ///
    /// - Parameter start: starts those servers.
    func keepOwnHistory(
        over servers: [ClusterNode], keyOptions: [String],
        start: (ClusterNode) throws -> Void = { _ in }
    ) async throws {
        let before = servers.map(\.renamedData)
        try servers.forEach(start)
        let advice = /this machine's history[^`]*`edgevpn-swift cluster keep ([0-9a-f]{8})`/
        try await eventually(
            "the servers give up their data", within: .seconds(150), every: .seconds(1)
        ) {
            if let match = try await ask(["doctor", "--json"]).output.firstMatch(of: advice) {
                _ = try await ask(["cluster", "keep", String(match.1)] + keyOptions)
            }
            return zip(servers, before).allSatisfy { $0.renamedData > $1 }
        }
    }
}
