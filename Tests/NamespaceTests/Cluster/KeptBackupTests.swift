import Foundation
import Prerequisites
import Testing

/// What happens to backups between their creation and a rebuild, with a real etcd.
@Suite("Keeping and testing backups", .needsLab) struct KeptBackupTests {
    private struct Stored: Decodable {
        let id: String
        let path: String
        let isOfRunningCluster: Bool?
        let isDamaged: Bool
    }

    private static let policy: [String] = ["--nodes", "1", "--genesis", "single"]

    @Test("A keeper replaces a damaged copy, and after a reset it offers the previous cluster's")
    func keepsUsableCopies() async throws {
        try await withClusterLab(count: 2, policy: Self.policy) { cluster in
            let (server, keeper) = (cluster.nodes[0], cluster.nodes[1])
            let key = ["--admin-key", cluster.adminKey, "--yes"]
            func stored() async throws -> [Stored] {
                let output = try await keeper.ask(["cluster", "backup", "list", "--json"]).output
                return (try? JSONDecoder().decode([Stored].self, from: Data(output.utf8))) ?? []
            }
            func waitForCopies(_ count: Int) async throws {
                try await eventually("\(count) copies", within: .seconds(120), every: .seconds(1)) {
                    try await stored().count == count
                }
            }
            _ = try await startCluster(on: server, in: cluster)
            try keeper.start(["--role", "none", "--site", "office", "--keep-backups", "3"])
            try await wait(for: "backup-denied", on: server)
            // The key file is on the server's own disk.
            let grant = ["access", "grant", keeper.name, "backup"] + key
            for refused in [grant, ["admin", "prove"] + key, ["set", "--keep-backups", "3"]] {
                let result = try await server.ask(refused)
                #expect(
                    result.status == 3 && result.output.contains("owner key"), "\(result.output)")
            }
            try await succeed(grant + ["--force"], on: server)
            try await waitForCopies(1)
            try await wait(for: "backup-key-unproven", on: server)
            try await succeed(["admin", "prove"] + key, on: keeper)
            try await wait(for: "backup-key-unproven", on: server, isPresent: false)

            let first = try #require(try await stored().first)
            var bytes = try Data(contentsOf: URL(filePath: first.path))
            bytes[bytes.count / 2] ^= 1
            try bytes.write(to: URL(filePath: first.path))
            try await wait(for: "backup-damaged", on: server)
            try await waitForCopies(2)
            let copies = try await stored()
            #expect(copies.map(\.isDamaged) == [true, false])
            try FileManager.default.removeItem(atPath: copies[0].path)
            try await wait(for: "backup-damaged", on: server, isPresent: false)

            try await succeed(
                ["cluster", "reset", "--founder", server.name, "--even-if-ready"] + key, on: server)
            try await waitForCopies(2)
            #expect(try await stored().map(\.isOfRunningCluster) == [false, true])
            let save = ["cluster", "backup", "save"]
            let newest = try await succeed(save + ["\(keeper.directory)/new"], on: keeper)
            #expect(newest.contains("--id \(copies[1].id)"), "\(newest)")
            let file = "\(keeper.directory)/previous"
            try await succeed(save + [file, "--id", copies[1].id], on: keeper)
            #expect(FileManager.default.contentsEqual(atPath: file, andPath: copies[1].path))
        }
    }

    @Test("A drill loads a backup, and doctor reports the later writes that a rebuild renamed")
    func drillAndRebuild() async throws {
        try await withClusterLab(count: 1, policy: Self.policy) { cluster in
            let server = cluster.nodes[0]
            let (key, file) = (["--admin-key", cluster.adminKey], "\(server.directory)/backup")
            let address = try await startCluster(on: server, in: cluster)
            #expect(try await server.canUse([address], key: "stock"))
            try await succeed(["cluster", "backup", "save", file], on: server)

            let scratch = "\(server.directory)/scratch"
            try FileManager.default.createDirectory(
                atPath: scratch, withIntermediateDirectories: false)
            let drill = [
                "env", "TMPDIR=\(scratch)", try Lab.binary(), "cluster", "backup", "verify",
            ]
            let shown = try await server.host.run(
                drill + [file, "--load"] + key, within: .seconds(60))
            // The other key is the list of starts.
            #expect(shown.contains("revision 3, 2 keys."), "\(shown)")
            #expect(try FileManager.default.contentsOfDirectory(atPath: scratch) == [])

            try await Task.sleep(for: .seconds(2))
            #expect(try await server.canUse([address], key: "later"))
            try await succeed(["cluster", "restore", file, "--yes"] + key, on: server)
            try await wait(for: "data-newer-than-backup", on: server)
            try FileManager.default.removeItem(atPath: "\(server.files).fenced-g1")
            try await wait(for: "data-newer-than-backup", on: server, isPresent: false)
        }
    }

    /// - Returns: the server's address.
    private func startCluster(on node: ClusterNode, in cluster: ClusterLab) async throws -> String {
        try node.start()
        try await eventually("\(node.name) accepts `cluster init`", within: waitLimit) {
            try await node.ask(["cluster", "init"]).status == 0
        }
        let status = try await cluster.settle([node], servers: 1, agents: 0, within: .seconds(60))
        return try #require(status[0].node.ipv4)
    }

    @discardableResult
    private func succeed(_ words: [String], on node: ClusterNode) async throws -> String {
        let result = try await node.host.attempt(
            [try Lab.binary()] + words + ["--api", "unix:\(node.directory)/api"],
            within: .seconds(120))
        try #require(result.status == 0, "\(words): \(result.output)")
        return result.output
    }

    private func wait(for code: String, on node: ClusterNode, isPresent: Bool = true) async throws {
        let goal = "\(node.name) \(isPresent ? "reports" : "no longer reports") \(code)"
        try await eventually(goal, within: .seconds(60), every: .seconds(1)) {
            try findingCodes(in: await node.ask(["doctor", "--json"]).output).contains(code)
                == isPresent
        }
    }
}
