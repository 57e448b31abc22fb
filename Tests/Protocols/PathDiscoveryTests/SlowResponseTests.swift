import Cryptography
import MeshBase
import NetAddress
import PathDiscovery
import Testing

/// Two dual-stack members on one network with high latency.
private struct SlowNetwork {
    var finders: [PathFinder] = []
    var random: SeededGenerator
    var now = BootInstant(nanoseconds: 1_000_000_000)
    /// The one-way delay, randomized per datagram.
    var delay: ClosedRange<Duration>
    var sent = 0
    var sentBytes = 0
    private var inFlight: [Datagram] = []

    private struct Datagram {
        var arrival: BootInstant
        var receiver: Int
        var bytes: [UInt8]
        var source: SocketAddress
    }

    static let addresses: [[SocketAddress]] = (0..<2).map { index in
        [
            SocketAddress(ip: .v4(0x0A00_0001 + index), port: 7_000),
            SocketAddress(ip: .v6(0xFD00_0000_0000_0000, UInt64(index + 1)), port: 7_000),
        ]
    }

    init(_ delay: ClosedRange<Duration>, seed: UInt64 = 11) {
        random = SeededGenerator(seed: seed)
        self.delay = delay
        for number in [1, 2] as [UInt8] {
            finders.append(PathFinder(configuration: testConfiguration(number)))
        }
        for address in Self.addresses[1] {
            finders[0].addCandidate(address, source: .lan, at: now)
        }
    }

    func node(_ index: Int) -> NodeID { finders[index].localNode }

    private mutating func send(_ actions: [PathAction], from sender: Int) {
        for case .send(let bytes, let target) in actions {
            sent += 1
            sentBytes += bytes.count
            guard let family = Self.addresses[1 - sender].firstIndex(of: target) else { continue }
            inFlight.append(
                Datagram(
                    arrival: now + random.duration(in: delay), receiver: 1 - sender, bytes: bytes,
                    source: Self.addresses[sender][family]))
        }
    }

    /// Both members keep their paths alive and send one message per second, like the liveness
    /// protocol.
    mutating func run(for span: Duration) {
        let end = now + span
        var nextMessage = now
        while now < end {
            var next = min(end, nextMessage)
            for finder in finders { next = min(next, finder.deadline ?? end) }
            for datagram in inFlight { next = min(next, datagram.arrival) }
            now = max(now, next)
            var due = inFlight.filter { $0.arrival <= now }
            due.sort { $0.arrival < $1.arrival }
            inFlight.removeAll { $0.arrival <= now }
            for datagram in due {
                var actions: [PathAction] = []
                withCoreContext(at: now, random: &random, into: &actions) {
                    finders[datagram.receiver].receive(datagram.bytes, from: datagram.source, &$0)
                }
                send(actions, from: datagram.receiver)
            }
            for index in finders.indices {
                var actions: [PathAction] = []
                if nextMessage <= now {
                    let peer = node(1 - index)
                    finders[index].keepAlive(peer, candidates: [], at: now)
                    withCoreContext(at: now, random: &random, into: &actions) {
                        finders[index].send([1, 2, 3], to: peer, &$0)
                    }
                }
                withCoreContext(at: now, random: &random, into: &actions) {
                    finders[index].timeout(&$0)
                }
                send(actions, from: index)
            }
            if nextMessage <= now { nextMessage = now + .seconds(1) }
            now = now + .microseconds(1)
        }
    }
}

/// Treating a slow machine's late responses as loss would cause more probes and slow it further.
@Test("Slow responses cause no extra probes", arguments: [1, 300, 600, 1_500])
func slowResponsesCauseNoExtraProbes(roundTrip: Int64) {
    let least = Duration.milliseconds(roundTrip) / 4
    var perMinute: [Int] = []
    for seed in 1...5 as ClosedRange<UInt64> {
        var network = SlowNetwork(least...(least * 3), seed: seed)
        network.run(for: .seconds(30))
        let before = network.sent
        network.run(for: .seconds(120))
        perMinute.append((network.sent - before) / 2 - 120)
        for index in [0, 1] {
            let report = network.finders[index].report(of: network.node(1 - index), at: network.now)
            #expect(report?.paths.count(where: \.isUsable) == 2)
        }
    }
    // Two messages a second, and each of two paths is probed from both ends every 27 s.
    #expect(
        perMinute.reduce(0, +) <= 40 * perMinute.count,
        "\(perMinute) probes and answers a minute")
}

@Test("The reported RTT follows a change within one probe, and a path that is not needed is idle")
func reportedRoundTrip() throws {
    var network = SlowNetwork(.microseconds(600)...(.microseconds(600)))
    network.run(for: .seconds(60))
    network.delay = .milliseconds(76)...(.milliseconds(77))
    // The messages postpone the next probe for four minutes.
    network.run(for: .seconds(270))
    let report = { (now: BootInstant) in network.finders[0].report(of: network.node(1), at: now) }
    let sample = try #require(report(network.now)?.sample)
    #expect(sample.value >= .milliseconds(152) && sample.value <= .milliseconds(155))
    #expect(network.now - sample.measuredAt <= .seconds(270))
    #expect(report(network.now)?.condition == .active && report(network.now)?.loss == 0)
    #expect(report(network.now + .seconds(120))?.condition == .idle)
}

@Test("A hello is not retransmitted while a slow welcome is in flight")
func slowWelcome() {
    var network = SlowNetwork(.milliseconds(400)...(.milliseconds(600)))
    network.run(for: .seconds(20))
    let before = network.finders[0].sentBytes["hello"] ?? 0
    // Search for the member, as after a long silence.
    network.finders[0].search(
        for: network.node(1), at: SlowNetwork.addresses[1], isForced: true, at: network.now)
    network.run(for: .seconds(20))
    let hellos = ((network.finders[0].sentBytes["hello"] ?? 0) - before) / 812
    #expect((2...4).contains(hellos), "\(hellos) hellos for two addresses")
    // A usable path is only probed.
    let known = network.finders[0].sentBytes["hello"]
    network.finders[0].search(
        for: network.node(1), at: SlowNetwork.addresses[1], isForced: false, at: network.now)
    network.run(for: .seconds(20))
    #expect(network.finders[0].sentBytes["hello"] == known)
}
