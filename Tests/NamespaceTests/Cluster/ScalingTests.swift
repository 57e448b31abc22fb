import Foundation
import Prerequisites
import Testing

@Suite("Scaling a cluster", .needsLab) struct ScalingTests {
    @Test("One server becomes three, although the command is interrupted")
    func oneServerBecomesThree() async throws {
        try await withOneServer(machines: 3) { cluster in
            let nodes = cluster.nodes
            let plan = try await nodes[1].ask(cluster.scale(3, "--dry-run"))
            #expect(plan.output.contains("number of servers: 1 -> 3"), "\(plan)")
            #expect(plan.output.contains("n2: becomes a server"), "\(plan)")
            #expect(try await nodes[1].ask(cluster.scale(2, "--yes")).status == 2)
            #expect(try await nodes[1].ask(cluster.scale(3)).output.contains("pass --yes"))
            #expect(try await nodes[1].ask(["audit"]).output.contains("the admin log is empty"))

            let first = try nodes[1].begin(cluster.scale(3, "--yes"))
            try await first.waitForOutput("is a server", within: .seconds(90))
            first.send(SIGKILL)
            let second = try await nodes[0].begin(cluster.scale(3, "--json"))
                .succeed(within: .seconds(180))
            #expect(second.contains("the cluster has 3 servers"), "\(second)")
            let statuses = try await cluster.settle(nodes, servers: 3, agents: 0, within: waitLimit)
            #expect(statuses[0].cluster.leaseVoters?.count == 3)
            #expect(try await nodes[2].ask(["cluster", "status"]).output.contains("scaled to 3"))
        }
    }

    @Test("One server, three, a replacement, five and one lose no write, and locks keep working")
    func clusterGrowsAndShrinksUnderWrites() async throws {
        try await withOneServer(machines: 5) { cluster in
            let nodes = cluster.nodes
            let load = try await ScalingLoad(cluster, clients: [nodes[1], nodes[4]])
            func scale(to count: Int) async throws {
                _ = try await nodes[4].begin(cluster.scale(count, "--yes"))
                    .succeed(within: .seconds(400))
                try await cluster.settle(
                    nodes, servers: count, agents: 5 - count, within: waitLimit)
                try await load.expectProgress()
            }
            try await scale(to: 3)

            nodes[0].killAllProcesses()
            try await load.expectProgress()
            try FileManager.default.removeItem(atPath: nodes[0].state)
            try nodes[0].start()
            try await eventually("the new machine is a server", within: .seconds(180)) {
                try await nodes[0].status()?.cluster.role == "server"
            }
            try await cluster.settle(nodes, servers: 3, agents: 2, within: .seconds(60))
            try await cluster.waitForPlan(toReach: 5, changes: 2)

            try await scale(to: 5)
            try await scale(to: 1)
            try await load.verify()
        }
    }

    /// Runs `body` with the server n1, and agents on the other machines.
    private func withOneServer(machines: Int, _ body: (ClusterLab) async throws -> Void)
        async throws
    {
        try await withClusterLab(count: machines, policy: ["--nodes", "1"]) { cluster in
            let nodes = cluster.nodes
            try nodes[0].start()
            try await eventually("the node accepts cluster init") {
                try await nodes[0].ask(["cluster", "init"]).status == 0
            }
            try await cluster.settle([nodes[0]], servers: 1, agents: 0, within: .seconds(120))
            for node in nodes.dropFirst() { try node.start() }
            try await cluster.settle(nodes, servers: 1, agents: machines - 1, within: .seconds(120))
            try await cluster.waitForPlan(toReach: machines, changes: machines - 1)
            try await body(cluster)
        }
    }
}

/// Clients that write to etcd and take a lock in a loop, and record what was acknowledged.
private struct ScalingLoad {
    private let cluster: ClusterLab
    private let writes: String
    private let locks: String
    private var loops: [LabProcess] = []

    init(_ cluster: ClusterLab, clients: [ClusterNode]) async throws {
        self.cluster = cluster
        writes = try cluster.lab.file("writes", "")
        locks = try cluster.lab.file("locks", "")
        let job = try cluster.lab.file(
            "job",
            """
            echo "begin $EDGEVPN_LEASE_NUMBER" >> \(locks); sleep 0.1
            echo "end $EDGEVPN_LEASE_NUMBER" >> \(locks)
            """)
        let binary = try Lab.binary()
        for client in clients {
            let api = "--api unix:\(client.directory)/api"
            let writer = """
                i=0; while :; do i=$((i + 1)); sleep 0.2
                    eval "$(\(binary) cluster env \(api) 2>/dev/null)"
                    ETCDCTL_API=3 etcdctl --command-timeout 2s put load/\(client.name)-$i x >/dev/null 2>&1 &&
                        echo load/\(client.name)-$i >> \(writes)
                done
                """
            let locker = "while :; do \(binary) lock job \(api) -- sh \(job); sleep 1; done"
            for script in [writer, locker] {
                loops.append(try client.host.start(["sh", "-c", script]))
            }
        }
    }

    func expectProgress() async throws {
        let before = (writes: try lines(of: writes).count, locks: try lines(of: locks).count)
        try await eventually("writes and locks succeed", within: .seconds(60)) {
            try lines(of: writes).count > before.writes + 2
                && lines(of: locks).count > before.locks + 2
        }
    }

    /// Expects every acknowledged write in etcd, and jobs that never overlapped.
    func verify() async throws {
        let acknowledged = try lines(of: writes)
        var stored: Set<String> = []
        for node in cluster.nodes {
            guard let status = try await node.status(), status.cluster.role == "server",
                let address = status.node.ipv4
            else { continue }
            let keys = try await node.etcdctl(
                ["get", "--prefix", "--keys-only", "load/"], at: [address])
            stored = Set(keys.output.split(separator: "\n").map(String.init))
        }
        #expect(acknowledged.filter { !stored.contains($0) } == [])

        let journal = try lines(of: locks)
        let numbers = journal.compactMap { $0.split(separator: " ").last.flatMap { UInt64($0) } }
        #expect(numbers == numbers.sorted(), "jobs overlapped")
        #expect(Set(journal).count == journal.count, "a fencing number was repeated")
        print("scaling: \(acknowledged.count) writes and \(journal.count / 2) locks")
    }

    private func lines(of path: String) throws -> [String] {
        try String(contentsOfFile: path, encoding: .utf8).split(separator: "\n").map(String.init)
    }
}

extension ClusterLab {
    fileprivate func scale(_ count: Int, _ options: String...) -> [String] {
        ["cluster", "scale", "--servers", "\(count)", "--admin-key", adminKey] + options
    }

    /// Waits until the last machine knows that all servers and agents are ready.
    func waitForPlan(toReach count: Int, changes: Int) async throws {
        try await eventually("the plan is complete", within: .seconds(60), every: .seconds(1)) {
            let plan = try await nodes[nodes.count - 1].ask(scale(count, "--dry-run")).output
            return plan.ranges(of: "becomes a server").count == changes && !plan.contains("warning")
        }
    }
}

extension ClusterNode {
    fileprivate func begin(_ words: [String]) throws -> LabProcess {
        try host.start([try Lab.binary()] + words + ["--api", "unix:\(directory)/api"])
    }
}
