import MeshBase
import PathDiscovery
import Testing

@Test("Idle members on the same link stop probing")
func idleOnLinkMembersStopProbing() {
    var network = TestNetwork()
    network.keepAlive(1, for: .seconds(20))
    network.run(.seconds(60))
    network.resetCounters()
    network.run(.seconds(300))
    #expect(network.sent == [0, 0, 0])
}

@Test("On the same link, each node sends at most one probe per minute")
func oneSidedKeepalive() {
    var network = TestNetwork()
    network.keepAlive(1, for: .seconds(2_000))
    network.run(.seconds(100))
    network.resetCounters()
    network.run(.seconds(540))
    // Nine probes, and up to as many responses to the peer's probes.
    #expect((12...19).contains(network.sent[0]), "\(network.sent)")
    #expect((12...19).contains(network.sent[1]), "\(network.sent)")
}

@Test("Messages in both directions replace most probes", arguments: [true, false])
func messagesPostponeProbes(onOneLink: Bool) {
    var network = TestNetwork(2, onOneLink: onOneLink)
    network.keepAlive(1, for: .seconds(2_000))
    network.run(.seconds(100))
    network.resetCounters()
    for _ in 0..<30 {
        network.sendMessage(from: 0, to: 1)
        network.sendMessage(from: 1, to: 0)
        network.run(.seconds(20))
        #expect(network.state == .live)
    }
    // Each node's probes, and its responses to those of the other.
    let probes = network.sent[0] - 30
    #expect((2...6).contains(probes), "\(probes)")
}

/// Some NATs keep a mapping only for outbound packets.
@Test("Received messages alone replace no probes across links")
func inboundMessagesPostponeNothing() {
    var network = TestNetwork(2, onOneLink: false)
    network.keepAlive(1, for: .seconds(2_000))
    network.run(.seconds(100))
    network.resetCounters()
    for _ in 0..<30 {
        network.sendMessage(from: 1, to: 0)
        network.run(.seconds(20))
    }
    #expect(network.sent[0] > 30, "\(network.sent)")
}

@Test("An idle on-link path that works in one direction only is detected within five minutes")
func oneWayOnLinkPathBreaks() {
    var network = TestNetwork(2)
    network.keepAlive(1, for: .seconds(2_000))
    network.run(.seconds(100))
    network.losses = [0: .max]
    for _ in 0..<15 {
        network.sendMessage(from: 1, to: 0)
        network.run(.seconds(20))
    }
    #expect(network.state == .broken)
}

/// There may be a NAT between them, and only members with live mappings can help to punch a hole.
@Test("Both nodes send keepalives on a path that is not on-link")
func acrossLinks() {
    var network = TestNetwork(onOneLink: false)
    network.keepAlive(1)
    network.run(.seconds(300))
    network.resetCounters()
    network.run(.seconds(300))
    #expect(network.sent[0] > 15 && network.sent[1] > 15, "\(network.sent)")
}

@Test(
    "A backup on-link path is probed only when data is sent or the selected path fails",
    arguments: [false, true])
func spareOnLink(hasData: Bool) throws {
    var network = TestNetwork(2, hasSecondNetwork: true)
    network.keepAlive(1, for: .seconds(2_000))
    network.run(.seconds(100))
    network.resetCounters()
    network.run(.seconds(540))
    let selected = try #require(network.finders[0].address(of: network.node(1)))
    let both = [network.addresses[1], network.secondAddresses[1]]
    let spare = try #require(both.first { $0 != selected })
    #expect(both.contains(selected) && network.sentTo[spare] == nil, "\(network.sentTo)")
    #expect(network.sentTo[selected, default: 0] > 8, "\(network.sentTo)")

    if hasData {
        network.finders[0].recordTraffic(
            with: network.node(1), sent: network.now, received: network.now)
        network.run(.seconds(2))
        #expect(network.sentTo[spare, default: 0] > 0, "data goes out")
    }
    guard case .v4(let address) = selected.ip else { return }
    network.deadNetworks = [address >> 24]
    network.run(.seconds(65)) { $0.finders[0].address(of: $0.node(1)) == spare }
    #expect(network.finders[0].address(of: network.node(1)) == spare)
}

@Test("A stale path is probed immediately when its member is needed", arguments: [0, 1, 2])
func stalePath(lost: Int) {
    var network = TestNetwork()
    network.run(.seconds(3_600))
    network.resetCounters()
    network.losses = [0: lost]
    network.keepAlive(1)
    let needed = network.run(.seconds(10)) { $0.isConfirmed }
    #expect(needed < [.milliseconds(60), .milliseconds(600), .milliseconds(900)][lost])
    #expect(network.selections.isEmpty, "no relay is needed: \(network.selections)")
    if lost == 0 { #expect(network.sent[2] == 0, "nor asked") }
}

@Test("Every path is probed when the default route changes")
func defaultRoute() {
    var network = TestNetwork(onOneLink: false)
    network.keepAlive(1)
    network.run(.seconds(30))
    #expect(!network.finders[0].observedAddresses.isEmpty)
    var actions: [PathAction] = []
    withCoreContext(at: network.now, random: &network.random, into: &actions) {
        network.finders[0].defaultRouteChanged(&$0)
    }
    let isProbed = actions.contains { action in
        if case .send(_, let target) = action { target == network.addresses[1] } else { false }
    }
    #expect(isProbed)
    #expect(network.finders[0].observedAddresses.isEmpty, "others see this machine elsewhere now")
}

@Test("Failed hole punching leaves no paths to the ports that it guessed")
func failedPunchingLeavesNoPaths() {
    var network = TestNetwork(onOneLink: false)
    network.blockedPairs = [[0, 1]]
    network.finders[0].keepAlive(
        network.node(1), candidates: [network.addresses[1], network.secondAddresses[1]],
        for: .seconds(600), at: network.now)
    func guesses(_ network: TestNetwork) -> Int? {
        network.finders[0].report(of: network.node(1), at: network.now)?.paths
            .count { !$0.hasReceived }
    }
    network.run(.seconds(60)) { guesses($0) ?? 0 > 10 }
    #expect(guesses(network) ?? 0 > 10)
    network.run(.seconds(30)) { guesses($0) == 0 }
    #expect(guesses(network) == 0)
    #expect(network.finders[0].address(of: network.node(1))?.isRelayed == true)
}

@Test("A metered member's probes replace most of its relay's")
func meteredProbesPostponeProbes() {
    var network = TestNetwork(2, onOneLink: false, capabilities: PathCapability.isMetered)
    network.keepAlive(1, for: .seconds(2_000))
    network.run(.seconds(100))
    network.resetCounters()
    network.run(.seconds(1_080))
    // 40 responses, and a probe every five minutes.
    #expect((42...45).contains(network.sent[1]), "\(network.sent)")
}
