import CoreInputs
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
        network.finders[0].verifyIdlePaths(to: network.node(1), at: network.now)
        network.run(.seconds(3))
        #expect(network.hasSelectedRelay == hasFailed)
    }

    /// Sends data from the first member to the second for `seconds`.
    ///
    /// - Parameter isReceiving: whether data also arrives from the second member.
    private func sendData(
        in network: inout TestNetwork, seconds: Int, isReceiving: Bool, isUrgent: Bool = true
    ) {
        for _ in 0..<seconds * 5 {
            network.finders[0].recordTraffic(
                with: network.node(1), sent: network.now, received: isReceiving ? network.now : nil)
            network.finders[0].recordUrgentTraffic(
                to: network.node(1), sent: isUrgent ? network.now : nil, isQueued: false)
            network.run(.milliseconds(200))
        }
    }

    @Test(
        "An overloaded node whose data gets no response selects a relay within seconds",
        arguments: [(0, 2), (10, 2), (40, 4), (120, 8)])
    func overloadedSender(grace: Int, seconds: Int) {
        var network = settledNetwork()
        network.finders[0].setGrace(.seconds(grace))
        network.blockedPairs = [[0, 1]]
        sendData(in: &network, seconds: seconds, isReceiving: false)
        #expect(network.hasSelectedRelay)
    }

    @Test("An overloaded node that only responds follows its peer to a relay within seconds")
    func overloadedResponder() throws {
        var network = settledNetwork()
        network.finders[0].setGrace(.seconds(40))
        network.blockedPairs = [[0, 1]]
        network.finders[1].recordTraffic(with: network.node(0), sent: network.now)
        network.run(.seconds(2))
        let report = try #require(network.finders[0].report(of: network.node(1), at: network.now))
        network.receiveData(from: try #require(report.paths.first { $0.address.isRelayed }).address)
        sendData(in: &network, seconds: 4, isReceiving: true)
        #expect(network.hasSelectedRelay)
    }

    @Test(
        "An overloaded node requests no relay for data that gets responses or is not urgent",
        arguments: [false, true])
    func keepsGrace(isUrgent: Bool) {
        var network = settledNetwork()
        network.finders[0].setGrace(.seconds(80))
        network.blockedPairs = [[0, 1]]
        sendData(in: &network, seconds: 30, isReceiving: isUrgent, isUrgent: isUrgent)
        #expect(network.finders[0].relayedChannels.isEmpty)
    }

    @Test(
        "Only repeated outages of a path across the Internet are reported, for five minutes",
        arguments: [(false, 5, true), (false, 4, false), (true, 5, false)])
    func repeatedOutages(onOneLink: Bool, outages: Int, isReported: Bool) {
        var network = TestNetwork(onOneLink: onOneLink)
        for near in [0, 1] {
            for far in [1 - near, 2] { network.keepAlive(far, by: near, for: .seconds(9_000)) }
        }
        network.run(.seconds(30))
        for _ in 0..<outages {
            network.blockedPairs = [[0, 1]]
            sendData(in: &network, seconds: 10, isReceiving: false)
            #expect(network.finders[0].address(of: network.node(1))?.isRelayed == true)
            network.blockedPairs = []
            sendData(in: &network, seconds: 50, isReceiving: true)
            #expect(network.finders[0].address(of: network.node(1))?.isRelayed == false)
        }
        let isUnstable = { (network: TestNetwork) in
            network.finders[0].report(of: network.node(1), at: network.now)?.isUDPUnstable
        }
        #expect(isUnstable(network) == isReported)
        network.run(.seconds(20))
        #expect(isUnstable(network) == false)
    }

    @Test(
        "Only queued packets shorten an overloaded node's wait for a new member's LAN address",
        arguments: [false, true])
    func queuedPackets(hasQueuedPackets: Bool) throws {
        var network = settledNetwork()
        let member = testConfiguration(2)
        var actions: [PathAction] = []
        network.blockedPairs = [[0, 1]]
        withCoreContext(into: &actions) { network.finders[0].remove(member.node, &$0) }
        network.finders[0].admit(try #require(member.verifyCredential(member.credential)))
        network.finders[0].setGrace(.seconds(40))
        network.finders[0].keepAlive(
            member.node, candidates: [network.addresses[1]], at: network.now)
        network.finders[0].recordUrgentTraffic(
            to: member.node, sent: nil, isQueued: hasQueuedPackets)
        network.run(.seconds(10))
        #expect(network.hasSelectedRelay == hasQueuedPackets)
    }
}

@Test("Both members leave a filtered path, and return after a proof")
func leavesFilteredPath() throws {
    var network = TestNetwork(onOneLink: false)
    for near in [0, 1] {
        for far in [1 - near, 2] { network.keepAlive(far, by: near, for: .seconds(9_000)) }
    }
    network.run(.seconds(30))
    network.finders[0].tunnelFailed(to: network.node(1), at: network.now)
    network.run(.seconds(40))
    let paths = { (network: TestNetwork) in
        [0, 1].map { network.finders[$0].address(of: network.node(1 - $0))?.isRelayed }
    }
    #expect(paths(network) == [true, true])

    var actions: [PathAction] = []
    for near in [0, 1] {
        let proof = try #require(network.lastTunnelProbes[near])
        withCoreContext(at: network.now, into: &actions) {
            network.finders[near].tunnelResponded(network.node(1 - near), to: proof, &$0)
        }
    }
    network.run(.seconds(30))
    #expect(paths(network) == [false, false])
}
