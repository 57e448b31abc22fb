import Foundation
import Prerequisites
import Testing

@Suite("A server joins over a slow link", .needsLab) struct SlowJoinTests {
    /// After a restore, etcd sends a new server the whole database, and the cluster has a history
    /// that the new server does not know yet.
    @Test("A server that needs more than five minutes to copy the database joins in one attempt")
    func slowSnapshot() async throws {
        try await join(megabytes: 10, over: "250kbit", isRestored: true)
    }

    /// The new server writes nothing while it receives the repetitions.
    @Test("A server joins in one attempt although etcd repeats the start of its log for minutes")
    func slowLog() async throws {
        try await join(megabytes: 3, over: "1500kbit", isRestored: false)
    }

    private func join(megabytes: Int, over rate: String, isRestored: Bool) async throws {
        let policy = ["--nodes", "3", "--disk-losses", "0"]
        try await withClusterLab(count: 3, policy: policy) { cluster in
            let (servers, joiner) = (Array(cluster.nodes[..<2]), cluster.nodes[2])
            try await cluster.start(servers)
            let statuses = try await cluster.settle(
                servers, servers: 2, agents: 0, within: .seconds(120))
            let endpoint = try #require(statuses[0].node.ipv4)
            let value = String(repeating: "x", count: 100_000)
            for key in 0..<10 * megabytes {
                let put = try await servers[0].etcdctl(["put", "\(key)", value], at: [endpoint])
                try #require(put.status == 0, "\(put.output)")
            }
            if isRestored {
                try await servers[0].succeed(["cluster", "restore", "--yes"])
                try await cluster.settle(servers, servers: 2, agents: 0, within: .seconds(180))
            }

            try await cluster.throttle(joiner, to: rate)
            try joiner.start()
            try await eventually("the server votes", within: .seconds(900), every: .seconds(5)) {
                for node in cluster.nodes {
                    let report = try await node.ask(["doctor"]).output
                    try #require(!report.contains("histories"), "\(report)")
                }
                let list = try await servers[0].etcdctl(["member", "list"], at: [endpoint])
                // The last column tells whether a member is a learner.
                return list.output.split(separator: "\n").count { $0.hasSuffix(", false") } == 3
            }
            try await cluster.settle(cluster.nodes, servers: 3, agents: 0, within: .seconds(60))
            #expect(joiner.log.contains("etcd is still starting"))
            for node in servers { #expect(!node.log.contains("did not become a voting member")) }
        }
    }
}
