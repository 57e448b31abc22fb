import Bootstrap
import ClusterModel
import Cryptography
import MeshBase
import MeshNode
import NetAddress
import Prerequisites
import Simulator
import StateComparison
import Testing
import WireGuard

/// A cluster of three connected machines. The victim is a copy of the first node, so every input is
/// applied to the same state.
private struct Stage {
    let victim: Node
    private let before: StateSnapshot
    let now: Now
    let member: StaticPublicKey
    let memberAddress: SocketAddress

    init() throws {
        let world = Simulation(
            options: SimulationOptions(
                seed: 11, machines: 3, policy: BootstrapPolicy(voterLimit: 3)))
        let isReady = world.run(until: world.now + .seconds(60)) { $0.outstandingProblems.isEmpty }
        try #require(isReady, "\(world.traceTail())")
        let node = try #require(world.node(of: 0))
        let route = try #require(node.forwarding.first)
        member = route.key
        memberAddress = try #require(route.endpoint)
        now = world.clock(of: 0)
        // Run due timers and mark the member as seen before the test input arrives.
        var settled = node
        var actions: [NodeAction] = []
        settled.receive(.timeout, at: now, into: &actions)
        let pong = ControlFrame(kind: .pong, requestID: 1, body: [])
        settled.receive(.controlFrame(pong.encode(), from: member), at: now, into: &actions)
        victim = settled
        before = StateSnapshot(settled)
    }

    /// Whether an input leaves a copy of the victim unchanged and causes no side effects.
    func isUnchanged(by input: NodeInput) -> Bool {
        var node = victim
        var actions: [NodeAction] = []
        node.receive(input, at: now, into: &actions)
        return StateSnapshot(node) == before && actions.allSatisfy(\.isHarmless)
    }
}

extension NodeAction {
    /// Whether the action neither sends nor writes anything.
    fileprivate var isHarmless: Bool {
        switch self {
        case .log(let level, _): level == .debug
        case .send, .sendWithTTL, .sendUnfragmented, .sendSegmented, .sendMulticast, .persist,
            .forwardingChanged, .addressesChanged, .namesChanged, .host, .maintenance, .pong,
            .socket, .gateway, .call, .resolvePeers,
            .record:
            false
        }
    }
}

private let stranger = SocketAddress(ip: .v4(0xC633_6401), port: 999)

@Test("Random datagrams with any first byte do not change a node")
func randomDatagramsOfEveryFirstByteChangeNothing() throws {
    let stage = try Stage()
    var random = SeededGenerator(seed: 1)
    for first in UInt8.min...UInt8.max {
        for source in [stranger, stage.memberAddress] {
            var datagram = random.bytes(Int(random.next() % 300) + 1)
            datagram[0] = first
            #expect(
                stage.isUnchanged(by: .datagram(datagram, from: source)), "\(datagram.hex)")
        }
    }
}

@Test("Random datagrams of any length do not change a node", .needsReleaseBuild)
func randomDatagramsOfEveryLengthChangeNothing() throws {
    let stage = try Stage()
    var random = SeededGenerator(seed: 2)
    /// Handshake messages have their exact length (WireGuard 5.4), the envelope has its header.
    let heads: [[UInt8]] = [
        [1, 0, 0, 0], [2, 0, 0, 0], [3, 0, 0, 0], [5, 0, 0, 0], [6, 0, 0, 0],
        [0xEB, 0x56, 1, 1], [0xEB, 0x56, 1, 2], [0xEB, 0x56, 1, 3], [0xEB, 0x56, 2, 1],
    ]
    for count in Array(0...200) + [1_200, 1_400, 1_500, 9_000, 65_507] {
        for head in heads {
            let datagram = Array((head + random.bytes(max(0, count - head.count))).prefix(count))
            #expect(
                stage.isUnchanged(by: .datagram(datagram, from: stranger)),
                "\(count) bytes after \(head)")
        }
    }
}

@Test("Random control frames from a member do not change a node", .needsReleaseBuild)
func randomFramesOfAMemberChangeNothing() throws {
    let stage = try Stage()
    var random = SeededGenerator(seed: 3)
    for first in UInt8.min...UInt8.max where first != 0x13 && first != 0x15 {
        let payload = [first] + random.bytes(Int(random.next() % 200))
        #expect(stage.isUnchanged(by: .controlFrame(payload, from: stage.member)), "\(payload.hex)")
    }
    for kind in ControlFrame.Kind.allCases where ![.ping, .pathProbe, .call].contains(kind) {
        for round in 0..<300 {
            var body = random.bytes(Int(random.next() % 400))
            // Half of them pass the protocol's first checks.
            if !body.isEmpty, round.isMultiple(of: 2) { body[0] = UInt8(round / 2 % 16) }
            // Any list of 8-byte handles is a valid ledger request.
            if kind == .ledger, body.count % 8 == 1 { continue }
            let frame = ControlFrame(kind: kind, requestID: 7, body: body)
            #expect(
                stage.isUnchanged(by: .controlFrame(frame.encode(), from: stage.member)),
                "\(kind) \(body.hex)")
        }
    }
}

@Test("Control frames from non-members do not change a node")
func ignoresNonMemberFrames() throws {
    let stage = try Stage()
    let key = StaticPrivateKey(SecretBytes(Bytes32(word0: 1, word1: 2, word2: 3, word3: 4)))
        .publicKey
    for kind in ControlFrame.Kind.allCases {
        let frame = ControlFrame(kind: kind, requestID: 7, body: [1, 2, 3])
        #expect(stage.isUnchanged(by: .controlFrame(frame.encode(), from: key)), "\(kind)")
    }
    #expect(stage.isUnchanged(by: .sessionWanted(key)))
    #expect(stage.isUnchanged(by: .sessionConfirmed(localIndex: 0x1234_5678)))
}

@Test("Random multicast DNS packets do not change a node")
func randomMulticastChangesNothing() throws {
    let stage = try Stage()
    var random = SeededGenerator(seed: 4)
    for count in 0..<600 {
        var bytes = random.bytes(count % 300)
        // A plausible header: a response or a query with one record.
        if count.isMultiple(of: 2), bytes.count >= 12 {
            bytes.replaceSubrange(0..<12, with: [0, 0, UInt8(count % 4 == 0 ? 0x84 : 0), 0])
            bytes.insert(contentsOf: [0, 1, 0, 1, 0, 0, 0, 0], at: 4)
        }
        #expect(
            stage.isUnchanged(
                by: .multicast(bytes, from: stranger, interface: 1, toGroup: true)),
            "\(bytes.hex)")
    }
}

@Test("Stale host reports do not change a node")
func ignoresStaleHostReports() throws {
    let stage = try Stage()
    let nobody = NodeID(.zero)
    let reports: [HostReport] = [
        .evicted(memberID: 9), .requestMade([1, 2, 3]), .startFailed(.removed, reason: "late"),
        .founded(ClusterIdentity(generation: 7, caHash: .zero)),
        .bootstrapFailed(generation: 1, reason: "late"),
        .running(ClusterIdentity(generation: 7, caHash: .zero), .agent),
        .admitted(joiner: nobody, nonce: [], role: .server, sealed: []),
        .refused(joiner: nobody, nonce: [], .wrongCluster),
    ]
    for report in reports { #expect(stage.isUnchanged(by: .host(report)), "\(report)") }
}

@Test("Replayed handshakes and envelopes do not change any endpoint")
func replaysChangeNothing() throws {
    let world = Simulation(options: SimulationOptions(seed: 12, machines: 2))
    world.recordsDatagrams = true
    world.run(until: world.now + .seconds(20))
    let recorded = world.recordedDatagrams(to: 0)
    try #require(recorded.count > 5)
    for (bytes, source) in recorded where bytes.first != 4 {
        // A replayed hello may get a response, but must not move an endpoint.
        let before = try #require(world.node(of: 0)).forwarding.map(\.endpoint)
        world.inject(.datagram(bytes, from: stranger), into: 0)
        #expect(try #require(world.node(of: 0)).forwarding.map(\.endpoint) == before)
        world.inject(.datagram(bytes, from: source), into: 0)
        #expect(try #require(world.node(of: 0)).forwarding.map(\.endpoint) == before)
    }
    #expect(world.isFullyConnected)
}
