import Foundation
import Prerequisites
import Testing

/// One of three servers with real etcd gets an old disk, and then a corrupt one.
@Suite("Server repair", .needsLab)
struct RepairTests {
    @Test("A server rejoins automatically after a rollback, and by command after corruption")
    func damagedServerRejoins() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            for node in cluster.nodes { try node.start(["--dns", "off"]) }
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(120))
            for node in cluster.nodes { try await node.waitForCluster() }
            let server = try await cluster.follower()
            try await cluster.diskIsRolledBack(on: server)
            try await cluster.dataFileIsCorrupted(on: server)

            // Without a quorum of the others, the command changes nothing.
            let other = try #require(cluster.nodes.first { $0 !== server })
            other.killAllProcesses()
            _ = try await SimulatedOperator(server).diagnosis("server \(other.name) is down")
            try await eventually("the mesh has noticed") {
                server.log.contains("\(other.name) (") && server.log.contains(") is dead")
            }
            let refused = try await server.ask(["cluster", "rejoin"])
            #expect(refused.status == 3 && refused.output.contains("no quorum"), "\(refused)")
            #expect(server.datastore() != nil)
        }
    }
}

extension ClusterLab {
    /// A server that is not etcd's leader: a new leader would forget what it had acknowledged.
    fileprivate func follower() async throws -> ClusterNode {
        for node in nodes {
            let answer = try await node.etcdctl(["endpoint", "status"], at: [node.address()])
            if answer.output.split(separator: ",").dropFirst(4).first == " false" { return node }
        }
        throw LabFailure("etcd has no follower")
    }

    fileprivate func diskIsRolledBack(on server: ClusterNode) async throws {
        let backup = server.directory + "/backup"
        try await server.host.run(["cp", "-a", "--sparse=always", server.files, backup])
        #expect(try await server.canUse([server.address()], key: "after-the-backup"))
        try await server.whileOff {
            try FileManager.default.removeItem(atPath: server.files)
            try FileManager.default.moveItem(atPath: backup, toPath: server.files)
        }
        try await server.waitForCluster()
        try await server.expectCurrentData(oldDataIn: ".fenced-g1", because: "rolled back")
        #expect(nodes.contains { $0.log.contains("removed the member \(server.name)-") })
    }

    fileprivate func dataFileIsCorrupted(on server: ClusterNode) async throws {
        try await server.whileOff {
            try Data(repeating: 0x55, count: 65_536)
                .write(to: URL(filePath: server.files + "/etcd/member/snap/db"))
        }
        let one = SimulatedOperator(server)
        let words = try await one.diagnosis("edgevpn-swift cluster rejoin")
        #expect(words.contains("etcd exited: panic: ") && words.contains("database"), "\(words)")
        #expect(try await server.ask(["wait-for", "cluster", "--timeout", "1"]).status == 1)
        try await one.types(one.command("edgevpn-swift cluster", in: words))
        try await server.expectCurrentData(oldDataIn: ".fenced-g1-2", because: "cluster rejoin")
    }
}

extension ClusterNode {
    fileprivate func address() async throws -> String {
        try #require(try await status()?.node.ipv4)
    }

    fileprivate func waitForCluster() async throws {
        let answer = try await host.attempt(
            [
                try Lab.binary(), "wait-for", "cluster", "--timeout", "120", "--api",
                "unix:\(directory)/api",
            ], within: .seconds(150))
        try #require(answer.status == 0, "\(log)")
    }

    fileprivate func whileOff(_ change: () throws -> Void) async throws {
        killAllProcesses()
        try await eventually("\(name) is off") { processes().isEmpty }
        try change()
        try start(["--dns", "off"])
    }

    fileprivate func expectCurrentData(oldDataIn suffix: String, because reason: String)
        async throws
    {
        let value = try await etcdctl(["get", "after-the-backup"], at: [address()])
        #expect(value.output.contains("value of \(name)"), "\(value.output)\n\(log)")
        #expect(FileManager.default.fileExists(atPath: files + suffix + "/etcd/member/wal"))
        let lines = log.split(separator: "\n")
        #expect(lines.contains { $0.contains(files + suffix) && $0.contains(reason) }, "\(log)")
    }
}
