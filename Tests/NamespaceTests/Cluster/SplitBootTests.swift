import Foundation
import Prerequisites
import Testing

/// Four machines whose network is partitioned at first boot.
///
///     n1    n2          n3    n4      172.31.78.1 ... .4 on eth0
///      \    /            \    /
///      switch            rest         neither side has the quorum of three
///
/// The bootstrap waits 10 s for more voters before it settles for fewer. For more or longer
/// partitions:
///
///     SPLIT_BOOTS=20 SPLIT_SECONDS=180 .scripts/test --filter SplitBootTests
@Suite("Partitioned first boot", .serialized, .needsLab) struct SplitBootTests {
    @Test("Neither half of a partition bootstraps, and the healed network bootstraps once")
    func bootstrapsOnceAfterPartitionHeals() async throws {
        for number in 1...setting("SPLIT_BOOTS", default: 1) {
            try await splitBoot()
            print("split \(number): one founding after the halves met")
        }
    }

    private func splitBoot() async throws {
        try await withClusterLab(count: 4, policy: ["--nodes", "4", "--servers", "3"]) { cluster in
            let nodes = cluster.nodes
            let away = Array(nodes.suffix(2))
            try await cluster.split(away)
            try await cluster.start(cluster.lab.inRandomOrder(nodes))
            let end = ContinuousClock.now + .seconds(setting("SPLIT_SECONDS", default: 25))
            // Each half sees two voters and reports what it is waiting for.
            for half in [Array(nodes.prefix(2)), away] {
                try await cluster.expectNoBootstrap(of: half, needing: 3)
            }
            while ContinuousClock.now < end {
                #expect(nodes.allSatisfy { $0.datastore() == nil })
                try await Task.sleep(for: .milliseconds(500))
            }
            try await cluster.heal(away)
            let statuses = try await cluster.settle(
                nodes, servers: 3, agents: 1, within: .seconds(180))
            #expect(Set(statuses.map(\.cluster.founder)).count == 1)
            #expect(Set(statuses.map(\.cluster.generation)) == [1])
            let founders = nodes.filter {
                $0.log.contains("this node is bootstrapping the cluster")
            }
            #expect(founders.count == 1)
        }
    }
}
