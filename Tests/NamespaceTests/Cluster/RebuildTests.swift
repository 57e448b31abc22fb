import Foundation
import Prerequisites
import Testing

/// Backups and rebuilds with a real etcd.
@Suite("Rebuilding a cluster from a backup", .needsLab) struct RebuildTests {
    @Test(
        "A copy that another site fetched rebuilds the cluster, which the operator keeps over the old server"
    )
    func rebuildsFromOffSiteCopy() async throws {
        try await withClusterLab(count: 4, policy: ["--nodes", "2", "--servers", "1"]) { cluster in
            let (old, agent, keeper, new) = (
                cluster.nodes[0], cluster.nodes[1], cluster.nodes[2], cluster.nodes[3]
            )
            let key = ["--admin-key", cluster.adminKey]
            try old.start(["--role", "server"])
            try agent.start()
            let before = try await cluster.settle(
                [old, agent], servers: 1, agents: 1, within: .seconds(120))
            #expect(try await old.canUse([try #require(before[0].node.ipv4)], key: "stock"))
            let firstNumber = try await agent.fencingNumber()

            try keeper.start(["--role", "none", "--site", "office", "--keep-backups", "3"])
            try await old.waitForFinding("backup-denied")
            try await keeper.succeed(["access", "grant", keeper.name, "backup", "--yes"] + key)
            try await old.waitForFinding("backup-off-site")
            let copy = "\(cluster.lab.directory)/copy.backup"
            try await keeper.succeed(["cluster", "backup", "save", copy])
            let bytes = try Data(contentsOf: URL(filePath: copy))
            #expect(bytes.firstRange(of: Data("value of n1".utf8)) == nil)
            let shown = try await keeper.host.run(
                [try Lab.binary(), "cluster", "backup", "verify", copy] + key)
            #expect(shown.contains("by n1") && !shown.contains("suffice"))
            let verify = ["cluster", "backup", "verify"] + key + ["--token-file"]
            let proof = try await keeper.ask(verify + [cluster.tokenFile])
            #expect(proof.status == 0 && proof.output.contains("suffice"), "\(proof.output)")
            let foreign = try await MeshLab.newToken(cluster.lab)
            for (token, status) in [(foreign, 3), (String(foreign.dropLast(9)), 2)] {
                let result = try await keeper.ask(verify + [cluster.lab.file("other-token", token)])
                #expect(result.status == status, "\(result.output)")
            }

            // Neither file stops the running cluster.
            var altered = bytes
            altered[altered.count / 2] ^= 1
            for (content, problem) in [(bytes.dropLast(), "truncated"), (altered, "altered")] {
                let file = "\(cluster.lab.directory)/\(problem)"
                try content.write(to: URL(filePath: file))
                let result = try await agent.ask(["cluster", "restore", file, "--yes"] + key)
                #expect(result.status == 3 && result.output.contains(problem), "\(result.output)")
            }
            #expect(try await agent.ask(["cluster", "restore", copy] + key).status == 3)
            for words in [[""], ["--backup-key", cluster.adminKey], key] {
                #expect(try await old.ask(["cluster", "restore"] + words).status == 2)
            }
            #expect(old.datastore() != nil)

            old.killAllProcesses()
            try await old.daemon?.end(within: waitLimit)
            try new.start(["--role", "server"])
            try await eventually("the new machine knows the mesh", within: waitLimit) {
                try await new.status()?.cluster.founder != nil
            }
            // The node dies after the appointment, and finishes the rebuild by itself.
            let command = try new.host.start(
                [
                    try Lab.binary(), "cluster", "restore", copy, "--yes", "--api",
                    "unix:\(new.directory)/api",
                ] + key)
            try await eventually("the appointment", within: waitLimit, every: .milliseconds(20)) {
                new.log.contains("to rebuild the cluster")
            }
            new.killAllProcesses()
            try await command.end(within: waitLimit)
            try await new.daemon?.end(within: waitLimit)
            try new.start(["--role", "server"])
            let after = try await cluster.settle(
                [new, agent], servers: 1, agents: 1, within: .seconds(120))
            let address = try #require(after[0].node.ipv4)
            #expect(
                try await agent.etcdctl(["get", "stock"], at: [address]).output.contains(
                    "value of n1"))
            #expect(agent.text(of: "\(agent.files)/ca.crt") == old.text(of: "\(old.files)/ca.crt"))
            #expect(!FileManager.default.fileExists(atPath: "\(new.files).seed"))

            try await new.keepOwnHistory(over: [old], keyOptions: key) { try $0.start() }
            try await cluster.settle(
                [new, agent, old], servers: 1, agents: 2, within: .seconds(120))
            #expect(old.datastore() == nil)
            #expect(try await agent.fencingNumber() > firstNumber)
        }
    }

    @Test("A rebuild with no survivor replaces an empty cluster, and keeps a revoked machine out")
    func rebuildsWithoutSurvivors() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "1", "--genesis", "single"]) {
            cluster in
            let (old, stolen, new) = (cluster.nodes[0], cluster.nodes[1], cluster.nodes[2])
            let (key, copy) = (
                ["--admin-key", cluster.adminKey], "\(cluster.lab.directory)/copy.backup"
            )
            let address = try await old.bootstrap(in: cluster)
            #expect(try await old.canUse([address], key: "stock"))
            try stolen.start()
            let stolenID = try await cluster.settle(
                [old, stolen], servers: 1, agents: 1, within: .seconds(60))[1].node.id
            stolen.killAllProcesses()
            try await old.succeed(
                ["revoke", stolen.name, "--keep", old.name, "--yes", "--wait", "0"] + key)
            try await old.succeed(["invite", "--uses", "5", "--token-file", old.tokenFile] + key)
            try await old.succeed(["cluster", "backup", "save", copy])
            old.killAllProcesses()

            _ = try await new.bootstrap(in: cluster)
            try await new.succeed(["cluster", "restore", copy, "--yes"] + key)
            let rebuilt = try #require(try await new.status()?.node.ipv4)
            #expect(
                try await new.etcdctl(["get", "stock"], at: [rebuilt]).output.contains(
                    "value of n1"))
            #expect(try await new.ask(["admit", stolenID, "--yes"] + key).status == 3)
            let invitations = try await new.ask(["invite", "list"]).output
            #expect(
                invitations.contains("5 of 5") && invitations.contains(new.name), "\(invitations)")
        }
    }

    @Test(
        "A rebuild on a cut-off server replaces nothing until the operator chooses a side",
        arguments: [0, 2])
    func rebuildOutOfReach(kept: Int) async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            let (nodes, key) = (cluster.nodes, ["--admin-key", cluster.adminKey])
            let copy = "\(cluster.lab.directory)/copy.backup"
            try await cluster.start(nodes)
            let before = try await cluster.settle(
                nodes, servers: 3, agents: 0, within: .seconds(120))
            let addresses = try before.map { try #require($0.node.ipv4) }
            // The founder stays with the majority, so that each side has its own.
            let founder = try #require(before.firstIndex { $0.node.id == $0.cluster.founder })
            let sides = (0..<3).map { (founder + $0) % 3 }
            let (production, spare) = (nodes[sides[0]], nodes[sides[2]])
            try await production.succeed(["cluster", "backup", "save", copy])
            try await cluster.split([spare])
            try await spare.waitForFinding("quorum-lost")
            try await spare.succeed(["cluster", "restore", copy, "--yes"] + key)
            #expect(try await production.canUse([addresses[founder]], key: "later"))

            try await cluster.heal([spare])
            for node in nodes { try await node.waitForFinding("alarm") }
            #expect(try await production.canUse([addresses[founder]], key: "during"))

            let keep = ["cluster", "keep", nodes[sides[kept]].name] + key
            let line = [try Lab.binary()] + keep + ["--api", "unix:\(production.directory)/api"]
            // The command discards what is typed before its question.
            let typist = #"until grep -qs continue: "$1"; do sleep 0.1; done; echo no"#
            let declined = try await production.host.attempt([
                "sh", "-c", #"(\#(typist)) | script -qefc "$0" "$1""#,
                line.joined(separator: " "), "\(production.directory)/typescript",
            ])
            #expect(declined.status == 3 && declined.output.contains("Plan:"), "\(declined)")
            try await production.succeed(keep)
            try await cluster.settle(nodes, servers: 3, agents: 0, within: .seconds(180))
            let later = try await spare.etcdctl(["get", "later"], at: [addresses[sides[2]]])
            #expect(later.status == 0 && later.output.contains("value of") == (kept == 0))
            #expect(try await spare.fencingNumber() >= 1 << 31)
        }
    }
}

extension ClusterNode {
    func succeed(_ words: [String]) async throws {
        let result = try await host.attempt(
            [try Lab.binary()] + words + ["--api", "unix:\(directory)/api"], within: .seconds(120))
        try #require(result.status == 0, "\(words): \(result.output)")
    }

    /// - Returns: the server's address.
    fileprivate func bootstrap(in cluster: ClusterLab) async throws -> String {
        try start()
        try await eventually("\(name) accepts `cluster init`", within: waitLimit) {
            try await ask(["cluster", "init"]).status == 0
        }
        return try #require(
            try await cluster.settle([self], servers: 1, agents: 0, within: .seconds(60))[0].node
                .ipv4)
    }

    func waitForFinding(_ code: String) async throws {
        try await eventually("\(name) reports \(code)", within: .seconds(60), every: .seconds(1)) {
            try findingCodes(in: await ask(["doctor", "--json"]).output).contains(code)
        }
    }

    func fencingNumber() async throws -> UInt64 {
        let output = try await host.run(
            [
                try Lab.binary(), "lock", "job", "--api", "unix:\(directory)/api", "--", "sh", "-c",
                "echo number $EDGEVPN_LEASE_NUMBER",
            ],
            within: .seconds(60))
        let line = output.split(separator: "\n").first { $0.hasPrefix("number ") }
        return try #require(line.flatMap { UInt64($0.dropFirst(7)) }, "\(output)")
    }
}
