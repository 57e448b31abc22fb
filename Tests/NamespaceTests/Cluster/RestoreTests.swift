import Foundation
import Prerequisites
import Testing

/// Restoring a snapshot and upgrading K3s, each with one command.
///
///     n1    n2    n3      172.31.78.1 ... .3 on eth0
///      \     |    /
///       +-switch-+
@Suite("K3s restore and upgrade", .serialized, .needsLab) struct RestoreTests {
    @Test("cluster restore restores a snapshot, resumes after a crash and recovers quorum")
    func clusterRestoreRestoresSnapshot() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"], kind: .k3s) { cluster in
            let nodes = cluster.nodes
            // Uploading snapshots to S3 must not prevent restoring a local file.
            let configuration = nodes[0].k3sConfiguration
            try FileManager.default.createDirectory(
                atPath: configuration, withIntermediateDirectories: true)
            try "etcd-s3: true\n".write(
                toFile: "\(configuration)/config.yaml", atomically: true, encoding: .utf8)
            try await cluster.start(nodes)
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(240))
            try await nodes[0].keep("early")
            let snapshot = try await nodes[0].snapshot()
            try await nodes[1].keep("late")

            // An invalid snapshot is rejected without stopping anything.
            let foreign = "\(nodes[0].directory)/foreign"
            try Data(count: 512 * 9 + 32).write(to: URL(filePath: foreign))
            let refused = try await nodes[0].restore([foreign])
            #expect(refused.status == 3, "\(refused.output)")
            #expect(nodes.allSatisfy { $0.k3s() != nil })

            // The node dies during the restore and resumes it automatically.
            let broken = try nodes[0].host.start(try nodes[0].restoreCommand([snapshot]))
            try await eventually("the reset begins", within: .seconds(60), every: .milliseconds(20))
            {
                nodes[0].text(of: "\(nodes[0].state)/cluster.restore").contains("stage=resetting")
            }
            #expect(nodes.allSatisfy { $0 === nodes[0] || $0.k3s() == nil })
            nodes[0].killAllProcesses()
            try await nodes[0].daemon?.end(within: waitLimit)
            #expect(try await broken.end(within: waitLimit) != 0)
            try nodes[0].start()
            for node in nodes { try await node.holds(["early"]) }
            let after = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(120))
            #expect(after.map(\.node.ipv4) == before.map(\.node.ipv4))
            #expect(after.map(\.cluster.founder) == before.map(\.cluster.founder))

            // With two of three servers lost, this machine's own data is enough.
            for node in nodes[1...] { node.killAllProcesses() }
            let lost = nodes[1...].map(\.name)
            try await eventually("their death is known", within: .seconds(90)) {
                let answer = try await nodes[0].restore([])
                #expect([1, 3].contains(answer.status), "\(answer.output)")
                return lost.allSatisfy { answer.output.contains("--without \($0)") }
            }
            let alone = try await nodes[0].restore(lost.flatMap { ["--without", $0] })
            #expect(alone.status == 0, "\(alone.output)")
            try await nodes[0].holds(["early"])
            try await nodes[0].keepOwnHistory(
                over: Array(nodes[1...]), keyOptions: ["--admin-key", cluster.adminKey]
            ) { try $0.start() }
            try await nodes[0].keep("new")
            for node in nodes { try await node.holds(["early", "new"]) }
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(120))
        }
    }

    @Test("After a power loss and a restore, a joining server has the last write too")
    func restoreAfterPowerLoss() async throws {
        let policy = ["--nodes", "3", "--disk-losses", "0"]
        try await withClusterLab(count: 3, policy: policy, kind: .k3s) { cluster in
            let nodes = cluster.nodes
            // The server that never returns joins last, so it still holds the join lock.
            let firstTwo = Array(nodes[..<2])
            try await cluster.start(firstTwo)
            try await cluster.settle(firstTwo, servers: 2, agents: 0, within: .seconds(240))
            try nodes[2].start()
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(240))
            try await nodes[0].keep("last")
            // etcd saves its database after 100 ms, but its commit index only with the next write.
            let database = "\(nodes[0].k3sData)/server/db/etcd/member/snap/db"
            try await eventually("etcd saves the write", every: .milliseconds(50)) {
                FileManager.default.contents(atPath: database)?
                    .range(of: Data("kept-last".utf8)) != nil
            }
            // The page that completes the transaction is written after the data.
            try await Task.sleep(for: .milliseconds(200))
            for node in nodes { node.killAllProcesses() }
            try await nodes[0].daemon?.end(within: waitLimit)
            try nodes[0].start()
            try await eventually("the restore succeeds", within: .seconds(120)) {
                try await nodes[0].restore(["--without", "n2", "--without", "n3"]).status == 0
            }
            try await nodes[0].keepOwnHistory(
                over: [nodes[1]], keyOptions: ["--admin-key", cluster.adminKey]
            ) { try $0.start() }
            for node in firstTwo { try await node.holds(["last"]) }
        }
    }

    @Test("cluster upgrade upgrades K3s on every machine, and its snapshot rolls that back")
    func clusterUpgradeUpgradesEveryMachine() async throws {
        try await withClusterLab(
            count: 2, policy: ["--nodes", "2", "--servers", "1"], kind: .k3s
        ) { cluster in
            let nodes = cluster.nodes
            let first = try cluster.k3s(version: "v1.36.2+standin")
            for node in nodes { try node.start(["--k3s-binary", try await node.ownK3s(first)]) }
            try await cluster.settle(nodes, servers: 1, agents: 1, within: .seconds(240))
            let next = try cluster.k3s(version: "v1.37.0+standin")
            let server = try await cluster.server()

            let far = try await server.upgrade(to: try cluster.k3s(version: "v1.39.0+standin"))
            #expect(far.status == 3 && far.output.contains("one minor version"), "\(far.output)")
            let before = nodes.map { $0.text(of: "\($0.directory)/bin/k3s") }
            try await server.keep("early")
            let done = try await server.upgrade(to: next)
            let state = await cluster.stateDescription()
            #expect(done.status == 0, "\(done.output)\n\(state)")
            let kubelets = try await server.kubectl([
                "get", "nodes", "--no-headers", "-o",
                "custom-columns=V:.status.nodeInfo.kubeletVersion",
            ])
            #expect(kubelets.output == "v1.37.0+standin\nv1.37.0+standin\n")
            let doctor = try await server.ask(["doctor", "--verbose"]).output
            #expect(!doctor.contains("v1.36.2+standin"), "\(doctor)")
            let executed = server.text(of: "\(cluster.lab.directory)/executed")
            #expect(!executed.isEmpty && !executed.contains(next), "only copies run: \(executed)")
            for (node, old) in zip(nodes, before) {
                #expect(node.text(of: "\(node.directory)/bin/k3s") == node.text(of: next))
                #expect(node.text(of: "\(node.directory)/bin/k3s.previous") == old)
            }
            try await cluster.settle(nodes, servers: 1, agents: 1, within: .seconds(30))
            try await server.keep("late")

            // The previous version has an earlier etcd, so only the snapshot leads back.
            let previous = "\(server.directory)/bin/k3s.previous"
            let back = try await server.upgrade(to: previous, ["--any-version"])
            #expect(back.status == 3 && back.output.contains("cluster pause"), "\(back.output)")
            for node in nodes {
                #expect(try await node.ask(["cluster", "pause"]).status == 0)
                let binary = "\(node.directory)/bin/k3s"
                try await node.host.run(["mv", binary + ".previous", binary])
                let findings = try await node.ask(["doctor", "--verbose"]).output
                #expect(findings.contains("cluster resume") && node.k3s() == nil, "\(findings)")
            }
            let snapshot = try #require(
                done.output.split(whereSeparator: \.isWhitespace).first {
                    $0.contains("/before-upgrade-")
                })
            let restored = try await server.restore([String(snapshot)])
            #expect(restored.status == 0, "\(restored.output)")
            for node in nodes where node !== server {
                #expect(node.k3s() == nil, "an agent stays paused")
                #expect(try await node.ask(["cluster", "resume"]).status == 0)
            }
            try await server.holds(["early"])
            try await cluster.settle(nodes, servers: 1, agents: 1, within: .seconds(60))
        }
    }
}

extension ClusterLab {
    /// Returns a copy of the fake K3s that reports `version`. It needs the fake's library next to
    /// it to run.
    fileprivate func k3s(version: String) throws -> String {
        let text = try String(contentsOfFile: standInK3s, encoding: .utf8)
        let said = """
            VERSION = '\(version)'
            if sys.argv[1:] == ['--version']:
                print(sys.argv[0], file=open('\(lab.directory)/executed', 'a'), flush=True)
                sys.exit(print(os.path.basename(sys.argv[0]), 'version \(version) (1)'))
            """
        let path = "\(lab.directory)/k3s-\(version)"
        try text.replacing("import os, sys\n", with: "import os, sys\n\(said)\n")
            .write(toFile: path, atomically: true, encoding: .utf8)
        try FileManager.default.setAttributes([.posixPermissions: 0o755], ofItemAtPath: path)
        return path
    }

    fileprivate func server() async throws -> ClusterNode {
        for node in nodes where try await node.status()?.cluster.role == "server" { return node }
        throw LabFailure("no machine is a server")
    }
}

extension ClusterNode {
    /// Installs a private copy of the fake K3s on this machine.
    fileprivate func ownK3s(_ source: String) async throws -> String {
        let files = FileManager.default
        let location = "\(directory)/bin"
        try files.createDirectory(atPath: location, withIntermediateDirectories: true)
        try await host.run(["cp", source, "\(location)/k3s"])
        let parts = URL(filePath: standInK3s).deletingLastPathComponent().appending(path: "lib")
            .path
        try files.createSymbolicLink(atPath: "\(location)/lib", withDestinationPath: parts)
        return "\(location)/k3s"
    }

    fileprivate func upgrade(to file: String, _ flags: [String] = []) async throws -> (
        status: Int32, output: String
    ) {
        try await host.attempt(
            [
                try Lab.binary(), "cluster", "upgrade", "--k3s", file, "--api",
                "unix:\(directory)/api",
            ] + flags, within: .seconds(240))
    }

    /// Writes a marker that shows which snapshot was restored.
    func keep(_ name: String) async throws {
        let answer = try await kubectl([
            "-n", "kube-system", "create", "configmap", "kept-\(name)",
            "--from-literal=key=\(name)",
        ])
        #expect(answer.status == 0, "\(answer.output)")
    }

    func holds(_ names: [String]) async throws {
        try await eventually("\(name) holds \(names)", within: .seconds(150)) {
            let answer = try await kubectl([
                "-n", "kube-system", "get", "configmaps", "--no-headers", "-o",
                "custom-columns=NAME:.metadata.name",
            ])
            let kept = answer.output.split(separator: "\n").filter { $0.hasPrefix("kept-") }
            return kept.map { $0.dropFirst(5) } == names.map { Substring($0) }
        }
    }

    /// - Returns: the snapshot's path, outside of K3s' directory.
    func snapshot() async throws -> String {
        let location = "\(directory)/snapshots"
        let answer = try await host.attempt([
            standInK3s, "etcd-snapshot", "save", "--data-dir=\(k3sData)", "--dir=\(location)",
            "--name=early",
        ])
        #expect(answer.status == 0, "\(answer.output)")
        let names = try FileManager.default.contentsOfDirectory(atPath: location)
        let name = try #require(
            names.first { $0.hasPrefix("early") && !$0.hasSuffix(".bootstrap") })
        return "\(location)/\(name)"
    }

    fileprivate func restoreCommand(_ words: [String]) throws -> [String] {
        [try Lab.binary(), "cluster", "restore", "--api", "unix:\(directory)/api"] + words
    }

    fileprivate func restore(_ words: [String]) async throws -> (status: Int32, output: String) {
        try await host.attempt(try restoreCommand(words), within: .seconds(180))
    }
}
