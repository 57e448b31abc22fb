import Foundation
import Prerequisites
import Testing

/// Four nodes bootstrap in `voters` mode while a fifth token holder attacks them from the start
/// (``HostileMember``). HOSTILE_MACHINES and HOSTILE_SECONDS scale the test up; additional machines
/// are agents.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///      \     \    |    /     / attacker
///       +-----+-switch-+----+
@Suite("Malicious member", .serialized, .needsLab) struct HostileMemberTests {
    @Test("A malicious member cannot block the bootstrap, the ledger, leases or a restart")
    func maliciousMemberCannotBlockCluster() async throws {
        let count = HostileMember.victims
        try await withClusterLab(
            count: count + 1,
            policy: [
                "--nodes", "4", "--servers", "3", "--genesis", "voters",
            ]
        ) { cluster in
            let honest = Array(cluster.nodes[..<count])
            let theirs = try cluster.lab.file("token.hostile", cluster.token)
            try await cluster.designateVoters(Array(honest[..<4]))
            let liar = try cluster.nodes[count].host.start(
                [try Lab.helper("HostileMember"), theirs, "liar", "172.31.78.\(count + 1):41641"]
                    + (1...count).map { "172.31.78.\($0):41641" })
            for node in cluster.lab.inRandomOrder(honest) { try node.start(["--listen", "41641"]) }
            let before = try await cluster.settle(
                honest, servers: 3, agents: count - 3, within: .seconds(120))
            #expect(Set(before.map(\.cluster.founder)).count == 1)
            #expect(honest.count { $0.log.contains("this node is bootstrapping the cluster") } == 1)
            try await HostileMember.waitForProgress(liar, by: 2_000)

            // The attacker cannot overwrite other members' entries.
            #expect(try await honest[0].ask(["ledger", "put", "notes", "key", "mine"]).status == 0)
            for node in honest {
                try await eventually("\(node.name) reads the note") {
                    try await node.ask(["ledger", "get", "notes", "key"]).output.contains("mine")
                }
            }
            let memory = try honest.map { try residentKiB(#require($0.daemon)) }
            let written = try honest.map { try $0.writtenState() }
            try await HostileMember.waitForProgress(liar, by: 10_000)
            try await Task.sleep(for: .seconds(setting("HOSTILE_SECONDS", default: 0)))
            for (node, written) in zip(honest, written) {
                let disk = try node.writtenState() - written
                print("measured: \(node.name) wrote \(disk) bytes under lies")
                #expect(disk < 50 << 20)
            }
            for (node, memory) in zip(honest, memory) {
                let growth = try residentKiB(#require(node.daemon)) - memory
                print("measured: \(node.name) grew from \(memory) KiB by \(growth) under lies")
                // Each frame is about 200 bytes, so every machine received 2 MB.
                #expect(growth < 8_192, "\(node.name) grew from \(memory) KiB by \(growth)")
            }
            let owners = before.map(\.node.id)
            for node in honest {
                // The attacker's frames arrived and were rejected.
                let refused = try await node.drops()
                for reason in ["founding_notAVoter", "ledger_signature"] {
                    #expect(refused[reason, default: 0] > 100, "\(node.name): \(refused)")
                }
            }
            for node in honest { try await node.expectNothingForged(owners: owners) }

            // Servers and agents can still acquire leases.
            for node in honest {
                try await node.host.run(
                    [
                        try Lab.binary(), "lock", "job", "--api", "unix:\(node.directory)/api",
                        "--", "true",
                    ],
                    within: .seconds(120))
            }

            // The site still recovers from a power cut.
            for node in honest { node.killAllProcesses() }
            for node in honest { try await node.daemon?.end(within: waitLimit) }
            for node in cluster.lab.inRandomOrder(honest) { try node.start(["--listen", "41641"]) }
            let after = try await cluster.settle(
                honest, servers: 3, agents: count - 3, within: .seconds(120))
            #expect(after.map(\.cluster.role) == before.map(\.cluster.role))
            #expect(after.map(\.node.ipv4) == before.map(\.node.ipv4))
            try await HostileMember.waitForProgress(liar, by: 2_000)
            for (node, status) in zip(honest, after) {
                #expect(status.cluster.voters?.count == 4)
                #expect(!node.log.contains("alarm"), "\(node.log)")
                try await node.expectNothingForged(owners: owners)
            }
            print("measured: \(liar.output.split(separator: "\n").last ?? "")")
        }
    }
}

/// Controls the HostileMember helper process.
enum HostileMember {
    /// The number of honest machines.
    static let victims = setting("HOSTILE_MACHINES", default: 4)

    /// Waits until the attacker has sent `count` more frames to all victims, including forged and
    /// replayed ones.
    static func waitForProgress(_ liar: LabProcess, by count: Int) async throws {
        let start = said(liar)
        try await eventually("it says \(count) more\n\(liar.output)", within: .seconds(120)) {
            said(liar) >= start + count
        }
        let last = try #require(liar.output.split(separator: "\n").last)
        #expect(last.hasSuffix("to \(victims) members") && !last.contains(" 0 "), "\(last)")
    }

    private static func said(_ liar: LabProcess) -> Int {
        let line = liar.output.split(separator: "\n").last { $0.hasSuffix("members") }
        return line?.split(separator: " ").first.flatMap { Int($0) } ?? 0
    }
}

extension ClusterLab {
    /// Designates the nodes as voters and writes the new token to their token file.
    fileprivate func designateVoters(_ voters: [ClusterNode]) async throws {
        var token = self.token
        for node in voters {
            let id = try await node.host.run([
                try Lab.binary(), "id", "--state-dir", node.state,
            ])
            let line = try #require(id.split(whereSeparator: \.isWhitespace).last)
            token = try await named(voter: String(line), in: token)
        }
        _ = try lab.file("token", token)
    }
}

extension ClusterNode {
    private struct Entry: Decodable {
        var bucket: String
        var key: String
        var owner: String
        var version: UInt64
        var value: String?
    }

    /// Returns the bytes written to disk, excluding the bootstrap log, which only the lab enables
    /// and which records every frame.
    fileprivate func writtenState() throws -> Int {
        let size = try FileManager.default.attributesOfItem(atPath: bootstrapLog)[.size] as? Int
        return try bytesWritten(#require(daemon)) - #require(size)
    }

    /// Returns this node's drop counters by reason.
    fileprivate func drops() async throws -> [String: Int] {
        let answer = try await host.attempt([
            "curl", "--silent", "--unix-socket", "\(directory)/api", "http://node/metrics",
        ])
        var drops: [String: Int] = [:]
        for line in answer.output.split(separator: "\n")
        where line.hasPrefix("edgevpn_drops_total{") {
            let words = line.split(separator: "\"")
            guard words.count == 3 else { continue }
            drops[String(words[1])] = Int(words[2].dropFirst(2))
        }
        return drops
    }

    /// Expects the honest entries to be intact and the attacker's to stay within one owner's quota.
    fileprivate func expectNothingForged(owners: [String]) async throws {
        let answer = try await ask(["ledger", "get", "--json"])
        #expect(answer.status == 0, "\(answer.output)")
        let entries = try JSONDecoder().decode([Entry].self, from: Data(answer.output.utf8))
        let honest = entries.filter { owners.contains($0.owner) }
        for owner in owners {
            #expect(honest.contains { $0.owner == owner && $0.bucket == "machines" })
        }
        #expect(honest.allSatisfy { $0.version < 1 << 40 })
        let notes = honest.filter { $0.bucket == "notes" }
        #expect(notes.map(\.value) == ["mine"])
        // docs/development/protocols/ledger.md
        let others = entries.count - honest.count
        #expect(others > 0 && others <= 65, "\(others) entries of the liar")
    }
}
