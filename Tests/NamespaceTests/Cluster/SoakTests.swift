import Foundation
import Prerequisites
import Testing

/// Runs for two hours, or for `SOAK_MINUTES`.
@Suite("A cluster under constant churn", .needsLab) struct SoakTests {
    /// What a node and its root helper use.
    private struct Usage {
        var kilobytes: Int = 0
        var descriptors: Int = 0
        var threads: Int = 0

        init(of node: ClusterNode) throws {
            for process in [try #require(node.daemon?.identifier), try #require(node.helper())] {
                let words = try #require(Lab.contents(of: "/proc/\(process)/status")).split(
                    whereSeparator: \.isWhitespace)
                func field(_ name: String) throws -> Int {
                    try #require(words.drop { $0 != name }.dropFirst().first.flatMap { Int($0) })
                }
                kilobytes += try field("RssAnon:")
                threads += try field("Threads:")
                descriptors += try FileManager.default.contentsOfDirectory(
                    atPath: "/proc/\(process)/fd"
                ).count
            }
        }
    }

    private static let roundTime: Duration = .seconds(20)

    @Test("A server's memory, descriptors and threads are level after the first quarter")
    func usageStaysLevel() async throws {
        try await withClusterLab(count: 4, policy: ["--nodes", "3"]) { cluster in
            let (servers, visitor) = (Array(cluster.nodes.prefix(3)), cluster.nodes[3])
            try await cluster.start(servers)
            try await cluster.settle(servers, servers: 3, agents: 0, within: .seconds(120))
            let key = ["--admin-key", cluster.adminKey]
            let invitation = try cluster.lab.file(
                "invitation",
                try tokenLine(
                    in: await run(
                        [
                            "invite", "--token-file", cluster.tokenFile, "--uses", "4000", "--for",
                            "ever",
                        ] + key,
                        on: servers[0])))
            let end = ContinuousClock.now + .seconds(60 * setting("SOAK_MINUTES", default: 120))
            var samples: [Usage] = []
            while ContinuousClock.now < end {
                let (round, next) = (samples.count, ContinuousClock.now + Self.roundTime)
                try await visit(servers[0], from: visitor, with: invitation, round: round)
                if round.isMultiple(of: 3) { try await use(servers[0], round: round) }
                if round.isMultiple(of: 10) { try await run(["rotate"] + key, on: servers[0]) }
                if round % 15 == 7 {
                    servers[2].daemon?.send(SIGTERM)
                    try await servers[2].daemon?.end(within: waitLimit)
                    try servers[2].start()
                }
                try await Task.sleep(until: next)
                samples.append(try Usage(of: servers[0]))
                if round.isMultiple(of: 15) {
                    print("measured: round \(round): \(samples[round])")
                    fflush(nil)
                }
            }
            func median(inQuarter quarter: Int, _ value: (Usage) -> Int) -> Int {
                let part = samples[samples.count * quarter / 4..<samples.count * (quarter + 1) / 4]
                return part.map(value).sorted()[part.count / 2]
            }
            let memory = (0..<4).map { median(inQuarter: $0, \.kilobytes) }
            print(
                "measured: private memory in each quarter of \(samples.count) rounds: \(memory) kB")
            #expect(memory[3] <= memory[1] * 105 / 100)
            #expect(median(inQuarter: 3, \.descriptors) <= median(inQuarter: 1, \.descriptors) + 2)
            #expect(median(inQuarter: 3, \.threads) <= median(inQuarter: 1, \.threads) + 2)
        }
    }

    /// A machine with a new identity joins, reaches the server, and stops or is killed.
    private func visit(
        _ server: ClusterNode, from visitor: ClusterNode, with invitation: String, round: Int
    )
        async throws
    {
        let address = try #require(try await server.status()?.node.ipv4)
        let state = "\(visitor.directory)/state-\(round)"
        let process = try visitor.host.start([
            try Lab.binary(), "up", "--ephemeral", "--token-file", invitation, "--state-dir", state,
            "--hostname", "job-\(round)", "--api", "unix:\(visitor.directory)/api",
            "--dns-integration", "off",
        ])
        try await eventually("job \(round) reaches the server") {
            try await visitor.host.pings(address)
        }
        if round.isMultiple(of: 5) { visitor.killAllProcesses() } else { process.send(SIGTERM) }
        try await process.end(within: waitLimit)
        try await eventually("job \(round) has exited") { visitor.processes().isEmpty }
        try FileManager.default.removeItem(atPath: state)
    }

    private func use(_ server: ClusterNode, round: Int) async throws {
        try await run(["ledger", "put", "soak", "key-\(round % 10)", "\(round)"], on: server)
        try await server.host.run(
            [
                try Lab.binary(), "lock", "--api", "unix:\(server.directory)/api",
                "job-\(round % 10)", "--", "true",
            ],
            within: waitLimit)
        // It reports the server that is restarting.
        _ = try await server.ask(["doctor"])
        try await server.host.run([
            "curl", "-sf", "--unix-socket", "\(server.directory)/api", "http://localhost/metrics",
        ])
    }

    @discardableResult
    private func run(_ words: [String], on node: ClusterNode) async throws -> String {
        let result = try await node.ask(words)
        try #require(result.status == 0, "\(result.output)")
        return result.output
    }
}
