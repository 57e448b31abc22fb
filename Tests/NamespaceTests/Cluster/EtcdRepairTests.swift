import Foundation
import Prerequisites
import Testing

@Suite("Automatic repairs of etcd", .needsLab) struct EtcdRepairTests {
    @Test("An etcd at its quota takes writes again once it has room, and is reported until then")
    func fullEtcdRecovers() async throws {
        try await withServers { cluster, address in
            for node in cluster.nodes {
                node.killAllProcesses()
                try await node.daemon?.end(within: waitLimit)
                let file = URL(filePath: "\(node.files)/etcd.yaml")
                try (Data(contentsOf: file) + Data("\nquota-backend-bytes: 4194304\n".utf8)).write(
                    to: file)
            }
            try await cluster.start(cluster.nodes)
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            let node = cluster.nodes[0]
            var count = 0
            func fill(_ key: () -> String) async throws {
                try await eventually("etcd is full", within: .seconds(180), every: .milliseconds(1))
                {
                    count += 1
                    return try await node.etcdctl(
                        ["put", key(), String(repeating: "x", count: 120_000)], at: [address]
                    ).output.contains("space exceeded")
                }
            }
            func waitForWrites() async throws {
                try await eventually("etcd takes writes", within: .seconds(120), every: .seconds(1))
                { try await node.canUse([address], key: "small") }
            }

            try await fill { "overwritten" }
            try await waitForWrites()

            try await eventually(
                "doctor reports the quota", within: .seconds(120), every: .seconds(1)
            ) {
                try await fill { "kept/\(count)" }
                return try findingCodes(in: await node.ask(["doctor", "--json"]).output).contains(
                    "datastore-full")
            }
            try await eventually("the keys are deleted") {
                try await node.etcdctl(["del", "--prefix", "kept/"], at: [address]).status == 0
            }
            try await waitForWrites()
        }
    }

    @Test("A CORRUPT alarm without a member ID is an outage until it is disarmed")
    func corruptAlarmIsReported() async throws {
        try await withServers { cluster, address in
            let node = cluster.nodes[0]
            let raised = try await node.host.attempt([
                "curl", "-sS", "--noproxy", "*", "--cacert", "\(node.files)/ca.crt",
                "--cert", "\(node.files)/node.crt", "--key", "\(node.files)/node.key",
                "https://\(address):2379/v3/maintenance/alarm",
                "-d", #"{"action":"ACTIVATE","memberID":"0","alarm":"CORRUPT"}"#,
            ])
            try #require(raised.output.contains("CORRUPT"), "\(raised)")
            try await eventually("doctor has the fix", within: .seconds(120), every: .seconds(2)) {
                let output = try await node.ask(["doctor"]).output
                return output.contains("CORRUPT") && output.contains("etcdctl alarm disarm")
            }
            #expect(try await node.ask(["wait-for", "cluster", "--timeout", "1"]).status != 0)
            #expect(try await node.etcdctl(["alarm", "disarm"], at: [address]).status == 0)
            try await eventually("the outage ends", within: .seconds(120), every: .seconds(1)) {
                try await node.ask(["wait-for", "cluster", "--timeout", "1"]).status == 0
            }
            #expect(try await node.canUse([address], key: "small"))
        }
    }

    @Test("A member that never starts is listed under its ID, and can be removed")
    func unstartedMemberIsRemoved() async throws {
        try await withServers { cluster, address in
            let node = cluster.nodes[0]
            let add = ["member", "add", "typo", "--peer-urls", "https://127.0.0.1:2390"]
            var words: [Substring] = []
            try await eventually("etcd adds it", within: .seconds(60), every: .seconds(1)) {
                let added = try await node.etcdctl(add, at: [address])
                words = added.output.split(whereSeparator: \.isWhitespace)
                return added.status == 0
            }
            let id = String(try #require(words.drop { $0 != "Member" }.dropFirst().first))
            try await eventually("it is removed", within: .seconds(120), every: .seconds(2)) {
                try await node.ask(["cluster", "remove", id]).status == 0
            }
            try await eventually("etcd no longer lists it") {
                let list = try await node.etcdctl(["member", "list"], at: [address])
                return list.status == 0 && !list.output.contains(id)
            }
        }
    }

    @Test("A frozen etcd is restarted")
    func frozenEtcdRestarts() async throws {
        try await withServers { cluster, address in
            let node = cluster.nodes[0]
            kill(try #require(node.datastore()), SIGSTOP)
            try await eventually("etcd responds again", within: .seconds(240), every: .seconds(2)) {
                try await node.canUse([address], key: "small")
            }
            #expect(node.log.contains("stopped responding, so it is being restarted"))
        }
    }

    @Test("A server whose stored value has changed stops serving it, and rejoins by itself")
    func divergentDataIsReported() async throws {
        try await withServers { cluster, address in
            let node = cluster.nodes[0]
            try #require(
                try await node.etcdctl(["put", "k", "value-one"], at: [address]).status == 0)
            // A snapshot request makes etcd write its database.
            _ = try await node.etcdctl(["snapshot", "save", node.directory + "/db"], at: [address])
            node.killAllProcesses()
            try await node.daemon?.end(within: waitLimit)
            let file = URL(filePath: "\(node.files)/etcd/member/snap/db")
            try Data(contentsOf: file).replacing(
                Data("value-one".utf8), with: Data("value-two".utf8)
            )
            .write(to: file)
            try await cluster.start([node])
            try await eventually("the data is renamed", within: .seconds(180), every: .seconds(1)) {
                node.log.contains(/backup location.*differs from that of most servers/)
            }
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            let listing = try await node.ask(["doctor", "--verbose"]).output
            #expect(listing.contains("fenced-g1") && listing.contains("last write"), "\(listing)")
            #expect(
                try await node.etcdctl(["get", "k"], at: [address]).output.contains("value-one"))
        }
    }

    @Test("A running etcd gets its deleted database back, and its deleted log is reported")
    func deletedFiles() async throws {
        try await withServers { cluster, address in
            let node = cluster.nodes[0]
            let member = "\(node.files)/etcd/member"
            let files = FileManager.default
            try files.removeItem(atPath: member + "/snap/db")
            try await eventually("the database is back", within: .seconds(120), every: .seconds(1))
            { FileManager.default.fileExists(atPath: member + "/snap/db") }

            for name in try files.contentsOfDirectory(atPath: member + "/wal") {
                try files.removeItem(atPath: "\(member)/wal/\(name)")
            }
            try await eventually("doctor reports it", within: .seconds(120), every: .seconds(2)) {
                try findingCodes(in: await node.ask(["doctor", "--json"]).output)
                    .contains("etcd-data-deleted")
            }
            #expect(try await node.ask(["cluster", "rejoin"]).status == 0)
            #expect(try await node.canUse([address], key: "small"))
        }
    }

    @Test("The last server has a quorum after the others have left and its power was cut")
    func removalSurvivesPowerCut() async throws {
        try await withServers { cluster, address in
            for other in cluster.nodes.dropFirst() {
                try #require(try await other.ask(["cluster", "leave"]).status == 0)
            }
            let node = cluster.nodes[0]
            node.killAllProcesses()
            try await node.daemon?.end(within: waitLimit)
            try await cluster.start([node])
            try await eventually("etcd takes writes", within: .seconds(60), every: .seconds(1)) {
                try await node.canUse([address], key: "small")
            }
        }
    }

    /// Runs `body` with three servers, and the address of the first.
    private func withServers(_ body: (ClusterLab, String) async throws -> Void) async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            try await cluster.start(cluster.nodes)
            let statuses = try await cluster.settle(
                cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            try await body(cluster, try #require(statuses[0].node.ipv4))
        }
    }
}
