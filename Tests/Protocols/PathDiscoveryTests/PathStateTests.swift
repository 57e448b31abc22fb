import MeshBase
import PathDiscovery
import Testing

// Tests the state table in docs/development/protocols/paths.md on the direct path between two
// members.

/// Both nodes keep the path alive, and it was just validated.
private func liveNetwork() -> TestNetwork {
    var network = TestNetwork(2, onOneLink: false)
    for (near, far) in [(0, 1), (1, 0)] { network.keepAlive(far, by: near, for: .seconds(600)) }
    network.run(.seconds(1))
    return network
}

@Test("A path that responds is live")
func livePath() {
    #expect(liveNetwork().state == .live)
}

@Test("A path is doubtful after a lost probe and live again after a response")
func doubtfulPath() {
    var network = liveNetwork()
    network.losses = [0: 1]
    network.run(.seconds(30)) { $0.state == .doubtful }
    #expect(network.state == .doubtful)
    #expect(network.finders[0].address(of: network.node(1)) == network.addresses[1])
    let needed = network.run(.seconds(30)) { $0.state == .live }
    #expect(needed < .milliseconds(500))
}

@Test(
    "A blocked path breaks within 1 s of its first lost probe and recovers later"
)
func brokenPath() {
    var network = liveNetwork()
    network.blockedPairs = [[0, 1]]
    network.run(.seconds(30)) { $0.state == .doubtful }
    let needed = network.run(.seconds(30)) { $0.state == .broken }
    #expect(needed < .seconds(1))
    network.blockedPairs = []
    network.run(.seconds(30)) { $0.state == .live }
    #expect(network.state == .live)
}

@Test("An unused path is stale 65 s after its last response")
func stalePathState() {
    var network = TestNetwork(2)
    network.run(.seconds(50))
    #expect(network.state == .live)
    network.run(.seconds(20))
    #expect(network.state == .stale)
}

@Test("A path is unvalidated until the member responds on it")
func unvalidatedPath() {
    var network = liveNetwork()
    var actions: [PathAction] = []
    let (sender, source) = (network.node(1), network.secondAddresses[1])
    withCoreContext(at: network.now, random: &network.random, into: &actions) {
        network.finders[0].recordPacket(of: sender, from: source, &$0)
    }
    let report = network.finders[0].report(of: network.node(1), at: network.now)
    let path = report?.paths.first { $0.address == network.secondAddresses[1] }
    #expect(path?.state == .unvalidated && path?.isUsable == false)
    #expect(report?.address == network.addresses[1])
}
