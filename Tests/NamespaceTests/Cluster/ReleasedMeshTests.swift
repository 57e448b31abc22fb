import Foundation
import Prerequisites
import Testing

/// Each archive has the token and the state of three stopped etcd servers, with the JSON that the release
/// last printed. The keys protect nothing else.
@Suite("Meshes that earlier releases stored", .needsLab)
struct ReleasedMeshTests {
    private struct Entry: Decodable, Hashable {
        var bucket: String
        var key: String
        var owner: String
        var value: String?
        var valueBase64: String?
    }

    private struct Audit: Decodable {
        struct Entry: Decodable, Equatable { var hash: String }
        var entries: [Entry]
    }

    @Test(
        "The identities, the cluster, the ledger, the admin log and the backup open",
        arguments: [
            "5bc42f9", "519bd9b", "7d2f96d2", "ff8bbaf0", "a5f083a7", "d0d959f5", "26864609",
        ])
    func opens(release: String) async throws {
        try await withClusterLab(count: 3, policy: []) { cluster in
            let (node, stored) = (cluster.nodes[0], try await unpack(release, in: cluster))
            try await cluster.start(cluster.nodes)
            let statuses = try await cluster.settle(
                cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            for (number, status) in zip(1..., statuses) {
                let before: ClusterStatus = try read("\(stored)/\(number)/status.json")
                #expect(status.node.id == before.node.id && status.node.ipv4 == before.node.ipv4)
                #expect(status.cluster.founder == before.cluster.founder)
                #expect(status.cluster.members == before.cluster.members)
            }
            try await eventually("etcd accepts a write") {
                try await node.canUse(statuses.compactMap(\.node.ipv4), key: "upgraded")
            }

            let entries: [Entry] = try read("\(stored)/1/ledger.json")
            let written = entries.filter { !["cluster", "machines"].contains($0.bucket) }
            let ledger: [Entry] = try await ask(node, "ledger", "get")
            #expect(written.count > 3 && Set(written).subtracting(ledger).isEmpty)
            if FileManager.default.fileExists(atPath: "\(stored)/audit.json") {
                let (before, after): (Audit, Audit) = (
                    try read("\(stored)/audit.json"), try await ask(node, "audit")
                )
                #expect(after.entries.starts(with: before.entries))
            }
            if FileManager.default.fileExists(atPath: "\(stored)/cluster.backup") {
                try await node.succeed([
                    "cluster", "backup", "verify", "\(stored)/cluster.backup", "--admin-key",
                    "\(stored)/admin.key", "--token-file", cluster.tokenFile,
                ])
            }
        }
    }

    /// Gives the lab the release's token and state directories, and returns the folder with the rest.
    private func unpack(_ release: String, in cluster: ClusterLab) async throws -> String {
        let folder = "\(cluster.lab.directory)/state-\(release)"
        let archive = projectPath("Tests/ReleasedTests/Released/mesh-\(release).tar.xz")
        try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: false)
        try await cluster.hub.run(["tar", "-xf", archive, "-C", folder])
        try await cluster.hub.run(["cp", "\(folder)/token", cluster.tokenFile])
        for (number, node) in zip(1..., cluster.nodes) {
            try FileManager.default.moveItem(
                atPath: "\(folder)/\(number)/state", toPath: node.state)
        }
        return folder
    }

    private func read<Value: Decodable>(_ path: String) throws -> Value {
        try JSONDecoder().decode(Value.self, from: Data(contentsOf: URL(filePath: path)))
    }

    private func ask<Value: Decodable>(_ node: ClusterNode, _ words: String...) async throws
        -> Value
    {
        let output = try await node.ask(words + ["--json"]).output
        return try JSONDecoder().decode(Value.self, from: Data(output.utf8))
    }
}
