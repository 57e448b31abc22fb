import CoreInputs
import MeshBase
import NetAddress
import PathDiscovery
import Testing

@Test("A relay takes over within 1 s when a stale path is gone")
func relayReplacesDeadStalePath() {
    var network = TestNetwork()
    for index in [0, 1] { network.keepAlive(2, by: index, for: .seconds(9_000)) }
    network.run(.seconds(3_600))
    network.resetCounters()
    network.keepAlive(1)
    network.blockedPairs = [[0, 1]]
    let needed = network.run(.seconds(10)) { $0.hasSelectedRelay }
    #expect(needed < .seconds(1))
}

@Test("A third relay is used when the closest two cannot reach the member")
func thirdRelay() {
    var network = TestNetwork(5, onOneLink: false)
    for relay in 2...4 { network.keepAlive(relay, for: .seconds(9_000)) }
    network.run(.seconds(30))
    network.resetCounters()
    let last = network.nearest.last { $0 != network.node(1) }
    network.blockedPairs = [[0, 1]]
    for relay in 2...4 where network.node(relay) != last {
        network.blockedPairs.insert([1, relay])
    }
    network.keepAlive(1)
    let needed = network.run(.seconds(20)) { $0.hasSelectedRelay }
    #expect(needed < .seconds(12))
}

@Test(
    "The last of 14 relays takes over within 6 s when it alone reaches the member",
    arguments: [false, true])
func lastRelay(othersRefuse: Bool) throws {
    var network = TestNetwork(16, onOneLink: false)
    for relay in 2...15 { network.keepAlive(relay, for: .seconds(9_000)) }
    network.run(.seconds(30))
    let other = network.node(1)
    let relays = network.nearest.filter { $0 != other }
    try #require(relays.count == 14)
    network.resetCounters()
    network.blockedPairs = [[0, 1]]
    for index in 2...15 where network.node(index) != relays.last {
        network.blockedPairs.insert([1, index])
        if othersRefuse {
            var actions: [PathAction] = []
            withCoreContext(into: &actions) { network.finders[index].remove(other, &$0) }
        }
    }
    network.keepAlive(1)
    let needed = network.run(.seconds(20)) { $0.hasSelectedRelay }
    print("measured: the last relay takes over after \(needed), others refuse: \(othersRefuse)")
    #expect(needed < .seconds(6))
}

@Test("A configured peer is asked first, also while it gets no hellos", arguments: [false, true])
func configuredRelayIsAskedFirst(isPaused: Bool) {
    var network = TestNetwork(16, onOneLink: false)
    network.delays[15] = .milliseconds(40)
    for relay in 2...15 { network.keepAlive(relay, for: .seconds(9_000)) }
    network.finders[0].addCandidate(network.addresses[15], source: .configured, at: network.now)
    network.run(.seconds(600))
    if isPaused { network.finders[0].pauseConfigured(network.addresses[15]) }
    network.resetCounters()
    network.blockedPairs = Set([[0, 1]] + (2..<15).map { [1, $0] })
    network.keepAlive(1)
    let needed = network.run(.seconds(20)) { $0.hasSelectedRelay }
    #expect(needed < .seconds(2))
}

@Test("A relay allows 64 channels per member and expires those that are not renewed")
func channelLimit() {
    var relay = RelayServer()
    var random = SeededGenerator(seed: 4)
    let now = BootInstant(nanoseconds: 1_000_000_000)
    let node = { (number: UInt64) in NodeID(Bytes32(word0: number, word1: 0, word2: 0, word3: 0)) }
    let opened = (2..<200 as Range<UInt64>).count {
        relay.open(node(1), node($0), at: now, random: &random) != nil
    }
    #expect(opened == RelayServer.limitPerMember)
    let again = relay.open(node(2), node(1), at: now + .seconds(80), random: &random)
    #expect(relay.channels[again ?? 0]?.second == node(2), "a pair has one channel")
    let hasExpired = relay.expire(at: now + .seconds(91))
    #expect(hasExpired && relay.channels.count == 1)
}

@Test("An overloaded node waits longer before it replaces a direct path with a relay")
func overloadPostponesRelay() {
    func failoverTime(grace: Duration) -> Duration {
        var network = TestNetwork()
        for index in [0, 1] {
            network.finders[index].setGrace(grace)
            for far in [1 - index, 2] { network.keepAlive(far, by: index, for: .seconds(9_000)) }
        }
        network.run(.seconds(30))
        network.resetCounters()
        network.blockedPairs = [[0, 1]]
        return network.run(.seconds(200)) { $0.hasSelectedRelay }
    }
    let overloaded = failoverTime(grace: .seconds(80))
    #expect(overloaded > failoverTime(grace: .zero) + .seconds(5))
    #expect(overloaded < .seconds(200))
}

@Test("An overloaded node requests no relay for a member on its LAN until the grace period ends")
func overloadWaitsForLANPath() {
    var network = TestNetwork()
    network.keepAlive(2, for: .seconds(9_000))
    network.run(.seconds(3_600))
    network.resetCounters()
    network.finders[0].setGrace(.seconds(80))
    network.keepAlive(1, for: .seconds(9_000))
    network.blockedPairs = [[0, 1]]
    let needed = network.run(.seconds(200)) { $0.hasSelectedRelay }
    #expect(needed >= .seconds(80) && needed < .seconds(100))
}

@Test(
    "An overloaded node waits for a member's addresses before it requests a relay, unless it has data",
    arguments: [false, true])
func overloadWaitsForAddresses(hasData: Bool) throws {
    var network = TestNetwork()
    let member = testConfiguration(2)
    var actions: [PathAction] = []
    network.blockedPairs = [[0, 1]]
    for near in [0, 1] { network.keepAlive(2, by: near, for: .seconds(9_000)) }
    network.run(.seconds(3_600))
    withCoreContext(into: &actions) { network.finders[0].remove(network.node(1), &$0) }
    network.finders[0].admit(try #require(member.verifyCredential(member.credential)))
    network.finders[0].setGrace(.seconds(80))
    network.resetCounters()
    network.keepAlive(1, for: .seconds(9_000))
    if hasData { network.finders[0].recordTraffic(with: network.node(1), sent: network.now) }
    let needed = network.run(.seconds(200)) { $0.hasSelectedRelay }
    let expected: Duration = hasData ? .zero : .seconds(80)
    #expect(needed >= expected && needed < expected + .seconds(20))
}

@Test("A standby relay that measures faster later does not take over", arguments: [2, 3])
func lateSampleKeepsRelay(faster: Int) throws {
    var network = TestNetwork(4, onOneLink: false)
    network.blockedPairs = [[0, 1]]
    for far in 1...3 { network.keepAlive(far, for: .seconds(9_000)) }
    network.run(.seconds(120))
    try #require(network.hasSelectedRelay)
    network.resetCounters()
    network.delays[faster] = .milliseconds(5)
    network.run(.seconds(120))
    #expect(!network.hasSelectedRelay)
}

@Test(
    "A node follows a member to another relay at once, but only if its own has failed",
    arguments: [false, true])
func followsMemberToOtherRelay(hasFailed: Bool) throws {
    var network = TestNetwork(4, onOneLink: false)
    network.blockedPairs = [[0, 1]]
    for far in 1...3 { network.keepAlive(far, for: .seconds(9_000)) }
    network.run(.seconds(120))
    let report = try #require(network.finders[0].report(of: network.node(1), at: network.now))
    let selected = try #require(report.address)
    let other = try #require(report.paths.first { $0.isUsable && $0.address != selected }).address
    let relay = try #require((2...3).first { network.node($0) == report.relay })
    network.receiveData(from: selected)
    if hasFailed { network.blockedPairs.insert([0, relay]) }
    network.receiveData(from: other)
    network.run(.milliseconds(500))
    #expect(network.finders[0].address(of: network.node(1)) == (hasFailed ? other : selected))
}

@Test("A late packet from a closed stream does not move the relay channels back to that stream")
func closedStreamCarriesNoChannels() throws {
    var network = TestNetwork(onOneLink: false)
    var actions: [PathAction] = []
    let (udp, stream) = (network.addresses[1], SocketAddress(ip: .streamHost, port: 1))
    func report(_ event: SocketEvent) {
        let now = network.now
        var random = SeededGenerator(seed: 5)
        withCoreContext(at: now, random: &random, into: &actions) {
            network.finders[0].handle(event, &$0)
        }
    }
    func channelEnds() -> [SocketAddress] {
        network.finders[0].forwardedChannels.flatMap { [$0.first, $0.second] }
    }
    network.blockedPairs = [[1, 2]]
    for far in [0, 2] { network.keepAlive(far, by: 1, for: .seconds(9_000)) }
    network.run(.seconds(20))
    let channel = try #require(network.finders[0].forwardedChannels.first).channel

    report(.accepted(stream, from: udp))
    network.translate(1, to: stream)
    network.receiveData(from: stream)
    network.run(.milliseconds(100))
    network.translate(1, to: udp)
    network.run(.seconds(5))
    withCoreContext(at: network.now, into: &actions) {
        network.finders[0].followRelayFrame(
            RelayFrame.encapsulate([4], channel: channel), from: stream, &$0)
    }
    try #require(channelEnds().contains(stream))

    report(.ended(stream))
    network.receiveData(from: stream)
    network.run(.seconds(5))
    #expect(channelEnds().contains(udp))
}
