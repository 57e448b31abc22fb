import CoreInputs
import Cryptography
import MeshBase
import NetAddress
import PathDiscovery
import StateComparison
import Testing

private let world = SocketAddress(ip: .v4(0x2D12_0102), port: 7_001)
private let stream = SocketAddress(ip: .streamHost, port: 40_000)

/// A node with one configured address, and the socket commands that it issues.
private struct Bench {
    var finder: PathFinder
    var random = SeededGenerator(seed: 3)
    var now = BootInstant(nanoseconds: 100_000_000_000)
    var actions: [PathAction] = []

    init(address: SocketAddress = world, canOpenSockets: Bool = true) {
        let secret = { (tag: UInt8) in SecretBytes(copying: [UInt8](repeating: tag, count: 32)) }
        finder = PathFinder(
            configuration: PathConfiguration(
                meshID: [UInt8](repeating: 9, count: 16), discoverySecret: secret(1),
                admissionSecret: secret(2), signingKey: SigningKey(seed: secret(3)),
                staticKey: StaticPrivateKey(secret(4)), credential: [1], suites: 1,
                capabilities: 0, bootNonce: 5, verifyCredential: { _ in nil }))
        finder.setCanOpenSockets(canOpenSockets)
        finder.addCandidate(address, source: .configured, at: now)
    }

    /// Advances time by `span`, responding to each connection attempt with `answer`.
    ///
    /// - Returns: the attempts with their times.
    mutating func pass(
        _ span: Duration, answering answer: (SocketAddress, StreamKind) -> SocketEvent?
    ) -> [(after: Duration, address: SocketAddress, kind: StreamKind)] {
        let begin = now
        var attempts: [(after: Duration, address: SocketAddress, kind: StreamKind)] = []
        while let due = finder.deadline, due <= begin + span {
            now = max(now, due)
            withCoreContext(at: now, random: &random, into: &actions) { finder.timeout(&$0) }
            let commands = actions
            actions = []
            for case .socket(.connect(let address, let kind)) in commands {
                attempts.append((now - begin, address, kind))
                guard let event = answer(address, kind) else { continue }
                withCoreContext(at: now, random: &random, into: &actions) {
                    finder.handle(event, &$0)
                }
            }
        }
        now = begin + span
        return attempts
    }
}

@Test("An address that ignores UDP is tried over TCP, and over TLS on port 443")
func unresponsiveUDPFallsBackToStreams() {
    var bench = Bench()
    let attempts = bench.pass(.seconds(5)) { .failed($0, $1) }
    #expect(
        attempts.first.map { $0.after >= .seconds(1) } == true, "members have time to answer by UDP"
    )
    #expect(attempts.contains { $0.address == world && $0.kind == .plain })
    let secure = SocketAddress(ip: world.ip, port: 443)
    #expect(attempts.contains { $0.address == secure && $0.kind == .tls })
}

@Test("An address that refuses TCP is retried with backoff")
func refusedTCP() {
    var bench = Bench()
    let first = bench.pass(.seconds(60)) { .failed($0, $1) }
    #expect(first.count <= 40, "\(first.count)")
    _ = bench.pass(.seconds(600)) { .failed($0, $1) }
    let later = bench.pass(.seconds(600)) { .failed($0, $1) }
    #expect((1...40).contains(later.count), "\(later.count)")
}

@Test("Members whose connections time out do not delay the attempts to a configured peer")
func timeoutsDoNotStarveThePeer() {
    var (alone, crowded) = (Bench(), Bench())
    for host: UInt32 in 1...6 {
        crowded.finder.addCandidate(
            SocketAddress(ip: .v4(0x2D13_0000 + host), port: 7_001), source: .member,
            at: crowded.now)
    }
    func attempts(_ bench: inout Bench) -> Int {
        bench.pass(.seconds(10)) { $0.ip == world.ip ? .failed($0, $1) : nil }.count {
            $0.address == world
        }
    }
    let counts = [attempts(&alone), attempts(&crowded)]
    #expect(counts[0] > 2 && counts[1] == counts[0])
}

/// For example, the public address is on the loopback interface of a host with several links.
@Test(
    "A configured peer that responds from another address counts as reached, and gets no stream",
    arguments: [false, true])
func responseFromAnotherAddress(onOneLink: Bool) {
    var network = TestNetwork(2, onOneLink: onOneLink)
    let configured = SocketAddress(ip: .v4(0x2D20_0001), port: 700)
    network.aliases[configured] = 1
    network.finders[0].setCanOpenSockets(true)
    network.finders[0].addCandidate(configured, source: .configured, at: network.now)
    network.keepAlive(1, for: .seconds(120))
    network.run(.seconds(100))
    #expect(network.finders[0].configuredMembers(at: network.now) == [network.node(1)])
    #expect(network.connections == [])

    // A metered node stops its hellos.
    network.finders[0].pauseConfigured(configured)
    #expect(network.finders[0].members(at: [configured], now: network.now) == [network.node(1)])
    network.finders[0].removeConfigured(configured)
    #expect(network.finders[0].members(at: [configured], now: network.now) == [])
}

@Test("At most two streams are opened")
func twoStreams() {
    var bench = Bench()
    var port: UInt16 = 40_000
    let attempts = bench.pass(.seconds(120)) { address, kind in
        port += 1
        return .connected(SocketAddress(ip: .streamHost, port: port), to: address, kind)
    }
    #expect(attempts.count == 2)
}

@Test(
    "Only a metered node slows down when a host keeps closing its streams without a response",
    arguments: [true, false])
func ignoredStreams(isMetered: Bool) {
    var bench = Bench()
    withCoreContext(at: bench.now, into: &bench.actions) {
        bench.finder.setCapabilities(isMetered ? PathCapability.isMetered : 0, &$0)
    }
    var port: UInt16 = 40_000
    // The attempts in the first twelve minutes, and in the ten after those.
    var (early, later) = (0, 0)
    for second in stride(from: 0, to: 22 * 60, by: 5) {
        var opened: [SocketAddress] = []
        _ = bench.pass(.seconds(5)) { remote, kind in
            port += 1
            let address = SocketAddress(ip: .streamHost, port: port)
            opened.append(address)
            return .connected(address, to: remote, kind)
        }
        for address in opened {
            withCoreContext(at: bench.now, random: &bench.random, into: &bench.actions) {
                bench.finder.handle(.ended(address), &$0)
            }
        }
        if second < 12 * 60 { early += opened.count } else { later += opened.count }
    }
    #expect(early > 100)
    #expect(isMetered ? (5...11).contains(later) : later > 100)
}

@Test("No stream is opened if the caller cannot open sockets")
func noSockets() {
    var bench = Bench(canOpenSockets: false)
    #expect(bench.pass(.seconds(60)) { _, _ in nil }.isEmpty)
}

@Test("A virtual candidate address gets no hello")
func virtualCandidates() {
    for address in [stream, SocketAddress(ip: .extraSocketHost, port: 9)] {
        var bench = Bench(address: address)
        #expect(address.isVirtual && bench.finder.deadline == nil)
        #expect(bench.pass(.seconds(60)) { _, _ in nil }.isEmpty)
    }
}

@Test("Events for sockets that were never opened change no state")
func strayEvents() {
    var bench = Bench()
    _ = bench.pass(.milliseconds(100)) { _, _ in nil }
    let before = StateSnapshot(bench.finder)
    for event: SocketEvent in [
        .ended(stream), .failed(world, .plain), .connected(world, to: world, .plain),
        .accepted(world, from: world), .flowOpened(stream, socket: 7, remote: world),
    ] {
        withCoreContext(at: bench.now, random: &bench.random, into: &bench.actions) {
            bench.finder.handle(event, &$0)
        }
    }
    let after = StateSnapshot(bench.finder)
    #expect(after.changes(since: before) == [] && bench.actions.isEmpty)
}

@Test("A hub that is its own configured peer neither greets nor dials itself")
func hubDoesNotContactItself() {
    var network = TestNetwork(2)
    network.resetCounters()
    network.finders[0].addCandidate(network.addresses[0], source: .configured, at: network.now)
    network.run(.seconds(120))
    #expect(network.sentTo[network.addresses[0]] == nil)
    #expect(!network.connections.contains { $0.ip == network.addresses[0].ip })
}
