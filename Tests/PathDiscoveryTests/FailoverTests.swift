import MeshBase
import PathDiscovery
import Testing

@Suite("Failover from a local link to a relay")
struct FailoverTests {
    /// Three members with two paths between each pair, as on a dual-stack LAN.
    private func settledNetwork() -> TestNetwork {
        var network = TestNetwork(hasSecondNetwork: true)
        for near in [0, 1] {
            for far in [1 - near, 2] { network.keepAlive(far, by: near, for: .seconds(9_000)) }
        }
        network.run(.seconds(5))
        network.resetCounters()
        return network
    }

    @Test(
        "Verifying idle paths selects a relay only if they have failed", arguments: [false, true])
    func verifiesIdlePaths(hasFailed: Bool) {
        var network = settledNetwork()
        if hasFailed { network.blockedPairs = [[0, 1]] }
        network.finders[0].verifyOnLinkPaths(to: network.node(1), at: network.now)
        network.run(.seconds(3))
        #expect(network.hasSelectedRelay == hasFailed)
    }
}
