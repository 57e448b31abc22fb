import MeshBase
import NetAddress
import PathDiscovery
import Testing

private let home = SocketAddress(ip: .v4(0xC0A8_0002), port: 7)
private let world = SocketAddress(ip: .v4(0x2D12_0102), port: 7)
private let sixth = SocketAddress(ip: .v6(0x2001_0DB8_0000_0000, 1), port: 7)
private let relay = SocketAddress(
    relay: NodeID(Bytes32(word0: 9, word1: 0, word2: 0, word3: 0)), channel: 5)
private let standby = SocketAddress(
    relay: NodeID(Bytes32(word0: 8, word1: 0, word2: 0, word3: 0)), channel: 6)

private struct Case: CustomTestStringConvertible {
    var testDescription: String
    var paths: [PathSnapshot]
    var current: SocketAddress?
    var expected: SocketAddress?
    var reason: PathReason?
}

private func live(
    _ address: SocketAddress, _ milliseconds: Int, lost: Int = 0, of probed: Int = 16
) -> PathSnapshot {
    PathSnapshot(address, .live, roundTrip: .milliseconds(milliseconds), lost: lost, probed: probed)
}

private func doubtful(_ address: SocketAddress, lost: Int) -> PathSnapshot {
    PathSnapshot(address, .doubtful, roundTrip: .milliseconds(80), lost: lost)
}

private func broken(_ address: SocketAddress) -> PathSnapshot { PathSnapshot(address, .broken) }

private func unvalidated(_ address: SocketAddress) -> PathSnapshot {
    PathSnapshot(address, .unvalidated, hasReceived: false)
}

private let table: [Case] = [
    Case(testDescription: "no path: none", paths: [], expected: nil),
    Case(
        testDescription: "all are broken: the selected one stays",
        paths: [broken(home), broken(world)], current: world, expected: world,
        reason: .unvalidated),
    Case(
        testDescription: "none was ever selected: one by which packets came",
        paths: [unvalidated(home), broken(world)], expected: world, reason: .unvalidated),
    Case(
        testDescription: "the selected one broke: a relay that answers",
        paths: [broken(home), live(relay, 90)], current: home, expected: relay,
        reason: .onlyUsable),
    Case(
        testDescription: "another one answers what the selected one does not",
        paths: [PathSnapshot(home, .doubtful, isSuperseded: true), live(world, 90)], current: home,
        expected: world, reason: .onlyUsable),
    Case(
        testDescription: "a direct one and a faster relay: the direct one",
        paths: [live(world, 80), live(relay, 20)], current: relay, expected: world,
        reason: .direct),
    Case(
        testDescription: "the direct one loses a quarter, a relay half of that: the relay",
        paths: [live(world, 20, lost: 4), live(relay, 80, lost: 2)], current: world,
        expected: relay, reason: .lossy),
    Case(
        testDescription: "a relay loses nearly as much: the direct one",
        paths: [live(world, 20, lost: 7), live(relay, 80, lost: 5)], current: relay,
        expected: world, reason: .direct),
    Case(
        testDescription: "little is known of the relay: the direct one",
        paths: [live(world, 20, lost: 7), live(relay, 80, of: 3)], current: world,
        expected: world, reason: .direct),
    Case(
        testDescription: "the direct one loses a fifth: it stays",
        paths: [live(world, 20, lost: 3), live(relay, 80)], current: world, expected: world,
        reason: .direct),
    Case(
        testDescription: "the selected relay loses most probes: a standby with half the loss",
        paths: [doubtful(relay, lost: 9), live(standby, 160, lost: 4)], current: relay,
        expected: standby, reason: .onlyUsable),
    Case(
        testDescription: "the selected relay loses half of its probes: it stays",
        paths: [doubtful(relay, lost: 8), live(standby, 160)], current: relay, expected: relay,
        reason: .onlyUsable),
    Case(
        testDescription: "both relays lose many probes: the selected one stays",
        paths: [doubtful(relay, lost: 9), live(standby, 160, lost: 5)], current: relay,
        expected: relay, reason: .onlyUsable),
    Case(
        testDescription: "another one is 1 ms faster: the selected one stays",
        paths: [live(world, 20), live(home, 19)], current: world, expected: world, reason: .kept),
    Case(
        testDescription: "another one is 18 ms faster: that one",
        paths: [live(world, 20), live(home, 2)], current: world, expected: home,
        reason: .faster),
    Case(
        testDescription: "another one is faster by less than a tenth: the selected one stays",
        paths: [live(world, 200), live(sixth, 188)], current: world, expected: world,
        reason: .kept),
    Case(
        testDescription: "IPv4 and IPv6 are as fast: IPv6",
        paths: [live(world, 30), live(sixth, 30)], expected: sixth, reason: .faster),
]

@Test("The best path is selected", arguments: table)
private func selection(_ row: Case) {
    let choice = PathSelector.choose(row.paths, current: row.current)
    #expect(choice?.address == row.expected)
    #expect(choice?.reason == row.reason)
    let reversed = PathSelector.choose(row.paths.reversed(), current: row.current)
    #expect(reversed?.address == row.expected, "the order of the paths decides nothing")
}

@Test("Path messages survive a round trip")
func coding() throws {
    let node = NodeID(Bytes32(word0: 1, word1: 2, word2: 3, word3: 4))
    let messages: [PathMessage] = [
        .ping(id: 7), .pong(id: 7, observed: world), .pong(id: 8, observed: sixth),
        .pong(id: 9, observed: world, isFiltered: true),
        .punchRequest(
            .init(isAnswer: true, hasOpened: true, portStep: -3, candidates: [home, world, sixth])),
        .punchRequest(.init(isAnswer: false, hasOpened: false, portStep: 0, candidates: [])),
        .punchRequest(.init(isAnswer: false, hasOpened: true, portStep: 0, candidates: [])),
        .openRelay(to: node), .relayOpened(to: node, channel: 0xFFFF_FFFF),
        .relayRefused(to: node),
        .portGuessing(.accept, SocketAddress(ip: .v4(0x2D12_0102), port: 7_000)),
    ]
    var random = SeededGenerator(seed: 3)
    for message in messages {
        let bytes = message.encode()
        #expect(try PathMessage(decoding: bytes) == message)
        #expect(PathMessage.isPathMessage(bytes))
        for cut in 0..<bytes.count {
            #expect(throws: DecodingFailure.self) {
                try PathMessage(decoding: Array(bytes[..<cut]))
            }
        }
        #expect(try PathMessage(decoding: bytes + [7]) == message, "a later field")
    }
    // Any message that decodes must survive a round trip.
    var decoded = 0
    for _ in 0..<20_000 {
        var bytes = random.bytes(Int(random.next() % 64) + 1)
        bytes[0] = 0x80 + UInt8(random.next() % 8)
        guard let message = try? PathMessage(decoding: bytes) else { continue }
        decoded += 1
        #expect(try PathMessage(decoding: message.encode()) == message)
    }
    #expect(decoded > 0)
}

@Test("A standby uplink ranks after any other direct path, and before a relay")
func standbyUplinksRankLastAmongDirectPaths() {
    var detour = live(home, 1)
    detour.detour = .standbyUplink
    #expect(PathSelector.choose([detour, live(world, 90)], current: home)?.address == world)
    #expect(
        PathSelector.choose([detour, doubtful(world, lost: 1)], current: world)?.address == world)
    #expect(PathSelector.choose([detour, live(relay, 1)], current: relay)?.address == home)
}

@Test("Another VPN ranks after a relay, unless it also carries the path to that relay")
func anotherVPNRanksLast() {
    var (direct, relayed) = (live(home, 1), live(relay, 90))
    direct.detour = .anotherVPN
    #expect(PathSelector.choose([direct, relayed], current: home)?.address == relay)
    relayed.detour = .anotherVPN
    #expect(PathSelector.choose([direct, relayed], current: relay)?.address == home)
}
