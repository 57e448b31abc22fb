import Foundation
import Prerequisites
import Testing

/// Repeated faults in a site of five machines with three etcd servers. `.scripts/campaign` raises
/// the repeat counts through the environment.
///
///     n1    n2    n3    n4    n5      172.31.78.1 ... .5 on eth0
///      \     \    |    /     /
///       +-----+-switch-+----+
@Suite("Repeated site faults", .serialized, .needsLab) struct SiteCampaignTests {
    private static let policy = ["--nodes", "5", "--servers", "3"]

    @Test("A founder that lost its disk rejoins without bootstrapping again")
    func wipedFounderRejoins() async throws {
        for number in 1...setting("SITE_WIPES", default: 1) {
            try await withClusterLab(count: 5, policy: Self.policy) { cluster in
                let scenario = try await ClusterScenario(bootstrapping: cluster)
                try await scenario.wipeFounder()
            }
            print("wipe \(number): the founder joined")
        }
    }

    @Test("The cluster keeps its members, addresses and roles across power cuts")
    func clusterSurvivesPowerCuts() async throws {
        try await withClusterLab(count: 5, policy: Self.policy) { cluster in
            let scenario = try await ClusterScenario(bootstrapping: cluster)
            // This also writes the key that must survive each power cut.
            try await scenario.killLeaderMachine()
            for number in 1...setting("SITE_POWER_CUTS", default: 2) {
                try await scenario.killAllMachines()
                print("power cut \(number): nothing changed")
            }
        }
    }

    @Test("The cluster survives repeated loss of the etcd leader")
    func clusterSurvivesLeaderLoss() async throws {
        try await withClusterLab(count: 5, policy: Self.policy) { cluster in
            let scenario = try await ClusterScenario(bootstrapping: cluster)
            for number in 1...setting("SITE_LEADER_KILLS", default: 2) {
                try await scenario.killLeaderMachine()
                print("leader kill \(number): nothing changed")
            }
        }
    }
}
