import Foundation
import Prerequisites
import Testing

@Suite("An etcd voter without a Node", .serialized, .needsLab) struct UnregisteredVoterTests {
    @Test("doctor counts a K3s server that never registered, and a restore can exclude it")
    func voterIsCountedAndExcluded() async throws {
        let policy = ["--nodes", "3", "--disk-losses", "0"]
        try await withClusterLab(count: 2, policy: policy, kind: .k3s) { cluster in
            try await cluster.start(cluster.nodes)
            let founder = try await cluster.firstFounder()
            let joiner = try #require(cluster.nodes.first { $0 !== founder })
            try joiner.configure("config.yaml", "disable-agent: true\n")
            try await eventually("the joiner votes", within: .seconds(120)) {
                founder.log.contains("\(joiner.name) joined the cluster's servers")
            }
            #expect(try await founder.kubernetesNodes().count == 1)

            joiner.killAllProcesses()
            try await eventually("doctor counts both voters", within: .seconds(90)) {
                try await founder.ask(["doctor", "--verbose"]).output.contains("1 of 2 servers")
            }
            let restored = try await founder.restoreCluster(["--without", joiner.name])
            #expect(restored.status == 0, "\(restored.output)")
        }
    }
}
