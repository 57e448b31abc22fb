import MeshBase
import NetAddress
import PathDiscovery
import Testing

/// One run of the node with test key 1.
private struct Run {
    var finder: PathFinder
    var random: SeededGenerator
    let address: SocketAddress

    init(nonce: UInt64, activeSince: BootInstant? = nil, key: UInt8 = 1) {
        var configuration = testConfiguration(key)
        configuration.bootNonce = nonce
        finder = PathFinder(configuration: configuration)
        finder.seniority.activeSince = activeSince
        random = SeededGenerator(seed: nonce)
        address = SocketAddress(ip: .v4(0x0A00_0000 + UInt32(nonce)), port: 7_000)
    }

    /// Returns the claims that the run sends to `target`.
    mutating func probe(_ target: SocketAddress, at now: BootInstant) -> [[UInt8]] {
        finder.searchForClones(at: [target], until: now, now: now)
        return timeout(at: now)
    }

    mutating func timeout(at now: BootInstant) -> [[UInt8]] {
        var actions: [PathAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { finder.timeout(&$0) }
        return datagrams(in: actions)
    }

    /// Returns the responses.
    @discardableResult
    mutating func receive(
        _ incoming: [[UInt8]], from source: SocketAddress, at now: BootInstant
    ) -> [[UInt8]] {
        var actions: [PathAction] = []
        for datagram in incoming {
            withCoreContext(at: now, random: &random, into: &actions) {
                finder.receive(datagram, from: source, &$0)
            }
        }
        return datagrams(in: actions)
    }

    mutating func isOutranked() -> Bool {
        finder.takeCloneEvents().contains { if case .outranked = $0 { true } else { false } }
    }

    private func datagrams(in actions: [PathAction]) -> [[UInt8]] {
        actions.compactMap { if case .send(let datagram, _) = $0 { datagram } else { nil } }
    }
}

@Suite("Duplicate identities")
struct CloneTests {
    private let now = BootInstant.zero + .seconds(100)

    @Test("The later of two runs concedes, and the earlier one is notified")
    func laterRunConcedes() {
        var (original, copy) = (Run(nonce: 1, activeSince: .zero), Run(nonce: 2))
        let response = original.receive(
            copy.probe(original.address, at: now), from: copy.address, at: now)
        let concession = copy.receive(response, from: original.address, at: now)
        original.receive(concession, from: copy.address, at: now)
        let isCopyOutranked = copy.isOutranked()
        let events = original.finder.takeCloneEvents()
        #expect(isCopyOutranked)
        #expect(events.count == 1)
        #expect(events.allSatisfy { if case .conceded = $0 { true } else { false } })
    }

    @Test("A node ignores its own claim, reflected or received on a second interface")
    func reflectedClaim() {
        var node = Run(nonce: 1)
        let second = SocketAddress(ip: .v4(0x0B00_0001), port: 7_000)
        let claims = node.probe(second, at: now)
        let responses = node.receive(claims, from: second, at: now)
        #expect(claims.count == 1)
        #expect(responses.isEmpty)
        #expect(!node.finder.hasCloneEvents && !node.finder.hasRival)
    }

    @Test("Claims recorded from an earlier run do not make a restarted node concede")
    func replayedClaim() {
        var (earlier, copy) = (Run(nonce: 1, activeSince: .zero), Run(nonce: 2))
        let recorded =
            earlier.probe(copy.address, at: now)
            + earlier.receive(copy.probe(earlier.address, at: now), from: copy.address, at: now)
        var restarted = Run(nonce: 3)
        restarted.receive(recorded, from: earlier.address, at: now)
        #expect(recorded.count == 2)
        #expect(!restarted.finder.hasCloneEvents && !restarted.finder.hasRival)
    }

    @Test("A late claim is ignored, because its sender may have stopped")
    func delayedClaim() {
        var (original, copy) = (Run(nonce: 1, activeSince: .zero), Run(nonce: 2))
        let response = original.receive(
            copy.probe(original.address, at: now), from: copy.address, at: now)
        copy.receive(response, from: original.address, at: now + .seconds(6))
        #expect(response.count == 1)
        #expect(!copy.finder.hasCloneEvents)
    }

    @Test("A claim with the node's ID and another member's signature is rejected")
    func claimSignedByAnotherKey() {
        var node = Run(nonce: 1)
        var configuration = testConfiguration(2)
        configuration.node = node.finder.localNode
        configuration.bootNonce = 2
        var member = Run(nonce: 2)
        member.finder = PathFinder(configuration: configuration)
        member.finder.seniority.activeSince = .zero
        let claims = member.receive(
            node.probe(member.address, at: now), from: node.address, at: now)
        node.receive(claims, from: member.address, at: now)
        #expect(claims.count == 1)
        #expect(!node.finder.hasCloneEvents && !node.finder.hasRival)
    }

    @Test(
        "Exactly one of two clones concedes, whatever their head start and the delay",
        arguments: [0, 40, 400, 999, 1_000, 2_500], [1, 90, 450])
    func exactlyOneConcedes(headStart: Int, delay: Int) {
        var runs = [
            Run(nonce: 1, activeSince: now - .milliseconds(headStart)),
            Run(nonce: 2, activeSince: now),
        ]
        let addresses = runs.map(\.address)
        var time = now
        var inFlight = [
            runs[1].probe(addresses[0], at: time), runs[0].probe(addresses[1], at: time),
        ]
        var conceded: Set<Int> = []
        for _ in 0..<20 {
            time = time + .milliseconds(delay)
            var next: [[[UInt8]]] = [[], []]
            for index in 0...1 where !conceded.contains(index) {
                next[1 - index] = runs[index].receive(
                    inFlight[index], from: addresses[1 - index], at: time)
                if runs[index].isOutranked() {
                    conceded.insert(index)
                } else {
                    next[1 - index] += runs[index].timeout(at: time)
                }
            }
            inFlight = next
        }
        #expect(conceded.count == 1)
        if headStart >= 2_000 { #expect(conceded == [1]) }
    }
}
