import Foundation
import Prerequisites
import Testing

/// `elect` with real nodes, real jobs, kill -9 and network partitions.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///      \     \    |    /     /        each runs the same `elect` line
///       +-----+-switch-+----+         split: some ports move to a second bridge
///
/// Each job repeatedly appends its fencing number and hostname to one file. If the numbers never
/// decrease and none has two hostnames, then no two jobs overlapped.
///
/// `ELECTION_KILLS` sets the number of holders to kill.
@Suite("Leader election and locks", .serialized, .needsLab) struct ElectionTests {
    @Test("Fencing numbers never decrease when holders are killed or partitioned")
    func fencingNumbersNeverDecrease() async throws {
        try await withClusterLab(count: 5, policy: ["--nodes", "5", "--servers", "3"]) { cluster in
            var campaign = try ElectionFaultRun(cluster: cluster, seed: Lab.seed)
            try await campaign.begin()
            do {
                for _ in 0..<setting("ELECTION_KILLS", default: 5) {
                    try await campaign.killTheHolder()
                }
            } catch {
                throw LabFailure(
                    "\(error)\n\(try campaign.progress())\n\(await cluster.stateDescription())")
            }
            let entries = try campaign.entries()
            for (earlier, later) in zip(entries, entries.dropFirst()) {
                #expect(earlier.number <= later.number, "\(earlier) was followed by \(later)")
                if earlier.number == later.number { #expect(earlier.name == later.name) }
            }
            let numbers = Set(entries.map(\.number)).count
            #expect(numbers > campaign.changes)
            print("\(campaign.kills) kills, \(numbers) elections, \(entries.count) lines of work")
            print(campaign.events.joined(separator: ", "))
        }
    }

    @Test("A waiting lock command prints the reason and exits on SIGTERM")
    func waitingLockPrintsReason() async throws {
        try await withMesh { mesh in
            let anna = try await mesh.lan(["anna"])[0]
            _ = try await anna.up(["--interface", "none"])
            let lock = try anna.host.start(
                [try Lab.binary(), "lock", "site", "--api", anna.api, "--", "true"])
            try await lock.waitForOutput("site is waiting: ")
            lock.send(SIGTERM)
            #expect(try await lock.end(within: waitLimit) == 128 + SIGTERM)
            #expect(lock.output.split(separator: "\n").count == 1, "\(lock.output)")
        }
    }

    @Test("A lock has one holder at a time and returns the job's exit code")
    func lockIsExclusive() async throws {
        try await withClusterLab(count: 3, policy: ["--nodes", "3"]) { cluster in
            try await cluster.start(cluster.nodes)
            let waited = try await cluster.nodes[2].ask([
                "wait-for", "cluster", "--timeout", "120",
            ])
            #expect(waited.status == 0, "\(waited.output)")
            let journal = try cluster.lab.file("journal", "")
            let script = try cluster.lab.file(
                "job",
                """
                echo "begin $EDGEVPN_LEASE_NUMBER $1" >> \(journal)
                sleep 1
                echo "end $EDGEVPN_LEASE_NUMBER $1" >> \(journal)
                exit 7
                """)
            let runs = try cluster.nodes.map { try $0.leased("lock", script) }
            for run in runs { #expect(try await run.end(within: .seconds(60)) == 7) }
            let words = try String(contentsOfFile: journal, encoding: .utf8)
                .split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
            #expect(words.count == 6)
            var last: UInt64 = 0
            for pair in stride(from: 0, to: words.count - 1, by: 2) {
                #expect(words[pair][0] == "begin" && words[pair + 1][0] == "end")
                #expect(words[pair].dropFirst() == words[pair + 1].dropFirst())
                let number = try #require(UInt64(words[pair][1]))
                #expect(number > last)
                last = number
            }
        }
    }

    /// The exit code follows the shell convention, and `elect` does not run for election again.
    @Test("A job killed by a signal is not reported as a lost lease")
    func signaledJobIsNotLostLease() async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "2"]) { cluster in
            try await cluster.start(cluster.nodes)
            let node = cluster.nodes[0]
            #expect(try await node.ask(["wait-for", "cluster", "--timeout", "120"]).status == 0)
            for verb in ["lock", "elect"] {
                for signal in [SIGKILL, SIGTERM] {
                    let script = try cluster.lab.file("\(verb)-\(signal)", "kill -\(signal) $$\n")
                    let run = try node.leased(verb, script)
                    #expect(
                        try await run.end(within: .seconds(60)) == 128 + signal, "\(run.output)")
                    #expect(!run.output.contains("lost"), "\(run.output)")
                }
            }
        }
    }

    @Test("wait-for succeeds when its condition holds and fails on timeout")
    func waitForSucceedsOrTimesOut() async throws {
        try await withClusterLab(count: 2, policy: ["--nodes", "2"]) { cluster in
            let (first, second) = (cluster.nodes[0], cluster.nodes[1])
            try first.start()
            try await eventually("the node answers") {
                try await first.ask(["wait-for", "node", "--timeout", "1"]).status == 0
            }
            #expect(try await first.ask(["wait-for", "peers:1", "--timeout", "1"]).status == 1)
            #expect(try await first.ask(["wait-for", "the moon"]).status == 2)
            let patient = try first.waiting(for: "machine:n2")
            let entry = try first.waiting(for: "ledger:users/greeting")
            try second.start()
            #expect(try await patient.end(within: .seconds(60)) == 0)
            let put = try await second.ask(["ledger", "put", "users", "greeting", "hello"])
            #expect(put.status == 0, "\(put.output)")
            #expect(try await entry.end(within: .seconds(60)) == 0)
        }
    }
}

/// Runs five candidates and injects faults into the lease holder.
private struct ElectionFaultRun {
    struct Entry: Equatable {
        var number: UInt64
        var name: String
    }

    let cluster: ClusterLab
    let journal: String
    let script: String
    private(set) var kills = 0
    /// The number of kills that forced a new election.
    private(set) var changes = 0
    private(set) var events: [String] = []
    private var random: SplitMixGenerator
    private var candidates: [String: LabProcess] = [:]

    init(cluster: ClusterLab, seed: UInt64) throws {
        self.cluster = cluster
        random = SplitMixGenerator(state: seed)
        journal = try cluster.lab.file("journal", "")
        script = try cluster.lab.file(
            "job",
            """
            while true; do
                echo "$EDGEVPN_LEASE_NUMBER $1" >> \(journal)
                sleep 0.05
            done
            """)
    }

    mutating func begin() async throws {
        try await cluster.start(cluster.nodes)
        try await cluster.settle(cluster.nodes, servers: 3, agents: 2, within: .seconds(180))
        try await cluster.waitForLeaseVoters(3)
        for node in cluster.nodes { candidates[node.name] = try node.leased("elect", script) }
    }

    /// Kills the holder in one of three ways, with or without a partition, and waits for the next
    /// holder.
    mutating func killTheHolder() async throws {
        let holder = try await holder(after: kills == 0 ? 0 : nil)
        let node = try #require(cluster.nodes.first { $0.name == holder.name })
        let isSplit = Int.random(in: 0..<3, using: &random) == 0
        var away: [ClusterNode] = []
        if isSplit {
            // Partition one or two machines, so that the other three stay connected.
            away = Array(
                cluster.nodes.shuffled(using: &random)
                    .prefix(Int.random(in: 1...2, using: &random)))
            events.append("split \(away.map(\.name).joined(separator: " "))")
            try await cluster.split(away)
        }
        let begin = ContinuousClock.now
        var mayGoOn = false
        switch Int.random(in: 0..<3, using: &random) {
        case 0:
            events.append("kill elect on \(node.name)")
            candidates[node.name]?.send(SIGKILL)
            try await candidates[node.name]?.end(within: waitLimit)
        case 1:
            // Without its daemon, the command stops its job before the lease expires, unless a
            // restarted daemon regains the lease first.
            mayGoOn = true
            events.append("kill the daemon of \(node.name)")
            node.daemon?.send(SIGKILL)
            try await node.daemon?.end(within: waitLimit)
        default:
            events.append("kill \(node.name)")
            node.killAllProcesses()
            try await node.daemon?.end(within: waitLimit)
            try await candidates[node.name]?.end(within: waitLimit)
        }
        kills += 1
        // Some partitions last long enough for one side to elect a new holder.
        let pause = Int.random(in: 0...(isSplit ? 25_000 : 3_000), using: &random)
        try await Task.sleep(for: .milliseconds(pause))
        if isSplit { try await cluster.heal(away) }
        if node.daemon?.exitCode != nil { try node.start() }
        if candidates[node.name]?.exitCode != nil {
            try await eventually("the node of \(node.name) answers", within: .seconds(30)) {
                try await node.status() != nil
            }
            candidates[node.name] = try node.leased("elect", script)
        }
        if mayGoOn {
            // The dead daemon's lease has expired by then.
            try await Task.sleep(until: begin + .seconds(12), clock: .continuous)
            let known = try entries().count
            try await eventually("work goes on", within: .seconds(180)) {
                try entries().count > known
            }
        } else {
            changes += 1
            try await eventually("another election", within: .seconds(180)) {
                try entries().last.map { $0.number > holder.number } ?? false
            }
        }
    }

    /// Returns diagnostics for a failure message.
    func progress() throws -> String {
        let work = try entries().suffix(3).map { "\($0.name) works under \($0.number)" }
        let lines = try entries().count
        return (events + work + ["\(lines) lines of work"]).joined(separator: "\n")
    }

    private func holder(after number: UInt64?) async throws -> Entry {
        var last: Entry?
        try await eventually("a machine is elected", within: .seconds(180)) {
            last = try entries().last
            return last.map { $0.number > number ?? 0 } ?? false
        }
        return try #require(last)
    }

    func entries() throws -> [Entry] {
        try String(contentsOfFile: journal, encoding: .utf8).split(separator: "\n").compactMap {
            let words = $0.split(separator: " ")
            guard words.count == 2, let number = UInt64(words[0]) else { return nil }
            return Entry(number: number, name: String(words[1]))
        }
    }
}

extension ClusterNode {
    /// Runs a job under a lease, with this machine's name as its argument.
    fileprivate func leased(_ verb: String, _ script: String) throws -> LabProcess {
        try host.start([
            try Lab.binary(), verb, "the-job", "--api", "unix:\(directory)/api", "--", "sh",
            script, name,
        ])
    }

    fileprivate func waiting(for condition: String) throws -> LabProcess {
        try host.start([
            try Lab.binary(), "wait-for", condition, "--api", "unix:\(directory)/api",
        ])
    }
}
