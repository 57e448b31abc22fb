import Foundation
import Prerequisites
import Testing

/// Repeats the first boot of a five-machine site in random order, with clocks that are off by
/// decades, network partitions, and killed machines and daemons. Each boot must end with one
/// cluster that was bootstrapped once.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///      \     \    |    /     /
///       +-----+-switch-+----+        split: some ports move to a second bridge
///
/// SITE_BOOTS sets the number of boots (default 2) and SITE_BOOT_SEED the first seed (default 1).
@Suite("First boot with fault injection", .serialized, .needsLab) struct BootCampaignTests {
    @Test("Every first boot with random faults bootstraps exactly one cluster")
    func everyBootCreatesOneCluster() async throws {
        let first = setting("SITE_BOOT_SEED", default: 1)
        var durations: [Duration] = []
        for seed in first..<first + setting("SITE_BOOTS", default: 2) {
            try await withClusterLab(
                count: 5, policy: ["--nodes", "5", "--servers", "3"], kind: .k3s
            ) { cluster in
                var boot = try await FaultyFirstBoot(cluster: cluster, seed: UInt64(seed))
                do {
                    try await boot.play()
                    durations.append(try await boot.settle())
                    try boot.expectOneBootstrap()
                } catch {
                    let events = boot.events.joined(separator: "\n")
                    throw LabFailure("boot \(seed): \(error)\n\(events)")
                }
                print("boot \(seed): \(boot.events.joined(separator: ", "))")
            }
        }
        report("one cluster after the last mishap of a first boot", durations)
    }
}

/// One first boot with random faults.
struct FaultyFirstBoot {
    let cluster: ClusterLab
    private(set) var events: [String] = []
    private var random: SplitMixGenerator
    /// The wall clock of each machine's daemon; K3s itself has the right time.
    private let clocks: [WrongClock?]

    init(cluster: ClusterLab, seed: UInt64) async throws {
        let library = try await cluster.wrongClockLibrary()
        self.cluster = cluster
        var random = SplitMixGenerator(state: seed)
        // Today, 2 January 1970, 20 January 2038.
        let years = cluster.nodes.map { _ in
            [0, 0, 86_400, 2_147_558_400].randomElement(using: &random) ?? 0
        }
        let now = Int(Date().timeIntervalSince1970)
        clocks = years.map { year in
            year == 0 ? nil : WrongClock(seconds: year - now, library: library)
        }
        self.random = random
        let names = years.map { $0 == 0 ? "now" : $0 == 86_400 ? "1970" : "2038" }
        events.append("clocks \(names.joined(separator: " "))")
    }

    mutating func play() async throws {
        let order = cluster.nodes.shuffled(using: &random)
        events.append("order \(order.map(\.name).joined(separator: " "))")
        for node in order {
            try start(node)
            try await pause(upTo: 1_500)
        }
        for _ in 0..<Int.random(in: 2...4, using: &random) {
            try await pause(upTo: 6_000)
            switch Int.random(in: 0..<3, using: &random) {
            case 0: try await split()
            case 1: try await killDaemon()
            default: try await killMachine()
            }
        }
    }

    private func start(_ node: ClusterNode) throws {
        let index = cluster.nodes.firstIndex { $0 === node } ?? 0
        try node.start(clock: clocks[index])
    }

    private mutating func pause(upTo milliseconds: Int) async throws {
        let time = Int.random(in: 0...milliseconds, using: &random)
        try await Task.sleep(for: .milliseconds(time))
    }

    /// Partitions up to four machines from the rest for a while.
    private mutating func split() async throws {
        let count = Int.random(in: 1...4, using: &random)
        let away = Array(cluster.nodes.shuffled(using: &random).prefix(count))
        events.append("split \(away.map(\.name).joined(separator: " "))")
        try await cluster.split(away)
        try await pause(upTo: 15_000)
        try await cluster.heal(away)
    }

    private mutating func killDaemon() async throws {
        guard let node = cluster.nodes.randomElement(using: &random) else { return }
        events.append("kill the daemon of \(node.name)")
        node.daemon?.send(SIGKILL)
        try await node.daemon?.end(within: waitLimit)
        try await pause(upTo: 3_000)
        try start(node)
    }

    private mutating func killMachine() async throws {
        guard let node = cluster.nodes.randomElement(using: &random) else { return }
        events.append("kill \(node.name)")
        node.killAllProcesses()
        try await node.daemon?.end(within: waitLimit)
        try await pause(upTo: 3_000)
        try start(node)
    }

    /// Waits until every node sees three servers and two agents, and K3s runs on all of them.
    func settle() async throws -> Duration {
        let begin = ContinuousClock.now
        try await cluster.settle(cluster.nodes, servers: 3, agents: 2, within: .seconds(420))
        try await eventually("K3s runs everywhere", within: .seconds(120)) {
            cluster.nodes.allSatisfy { $0.k3s() != nil }
        }
        return ContinuousClock.now - begin
    }

    /// Expects exactly one founder and one CA, including in backup directories.
    func expectOneBootstrap() throws {
        let founders = cluster.nodes.filter {
            $0.log.contains("this node is bootstrapping the cluster")
        }
        #expect(founders.count == 1, "\(founders.map(\.name)) founded: \(events)")
        var authorities: Set<String> = []
        for node in cluster.nodes {
            let names = try FileManager.default.contentsOfDirectory(atPath: node.k3sData)
            for name in names where name.hasPrefix("server") {
                let text = node.text(of: "\(node.k3sData)/\(name)/tls/server-ca.crt")
                if !text.isEmpty { authorities.insert(text) }
            }
            #expect(!node.log.contains("cannot be preloaded"), "the clock is not wrong")
            #expect(!node.text(of: node.dropIn).contains("cluster-init"), "\(node.name)")
        }
        #expect(authorities.count == 1, "\(authorities.count) clusters: \(events)")
    }
}
