import Bootstrap
import ClusterModel
import CoreInputs
import Cryptography
import Ledger
import Membership
import MeshBase
import MeshNode
import NetAddress
import Simulator
import StateComparison
import WireGuard

/// Fuzzes input from a malicious member, inside and outside its tunnel, and WireGuard-like
/// datagrams from non-members. The first byte selects the target. A violated invariant traps.
package func fuzzMembers(_ input: [UInt8]) {
    guard let choice = input.first else { return }
    let bytes = Array(input.dropFirst())
    fuzzCallsAndServices(bytes)
    switch choice % 5 {
    case 0: fuzzFrame(bytes)
    case 1: fuzzNonMember(bytes)
    case 2: fuzzLiveness(bytes)
    case 3: fuzzFacts(bytes)
    default: fuzzDecisions(bytes)
    }
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_members")
package func fuzzOneMember(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzMembers(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

/// One node of a bootstrapped three-node cluster. Each input runs against a copy.
private struct Stage {
    let node: Node
    let now: Now
    let member: StaticPublicKey
    let snapshot: StateSnapshot

    /// Created once and only ever copied.
    nonisolated(unsafe) static let shared = Stage()

    private init() {
        let world = Simulation(
            options: SimulationOptions(
                seed: 11, machines: 3, policy: BootstrapPolicy(voterLimit: 3)))
        guard
            world.run(until: world.now + .seconds(60), isDone: { $0.outstandingProblems.isEmpty }),
            var node = world.node(of: 0), let member = node.forwarding.first?.key
        else { preconditionFailure("the world did not become well") }
        now = world.clock(of: 0)
        // Run the pending timers before the input arrives.
        var actions: [NodeAction] = []
        node.receive(.timeout, at: now, into: &actions)
        self.node = node
        self.member = member
        snapshot = StateSnapshot(node)
    }

    /// Returns the actions and resulting state of a copy of the node that receives `input`.
    func actions(for input: NodeInput) -> (actions: [NodeAction], after: Node) {
        var copy = node
        var actions: [NodeAction] = []
        copy.receive(input, at: now, into: &actions)
        return (actions, copy)
    }
}

/// Checks that any control frame from a member causes a bounded number of bounded datagrams.
private func fuzzFrame(_ bytes: [UInt8]) {
    if let frame = try? ControlFrame(decoding: bytes) {
        precondition((try? ControlFrame(decoding: frame.encode())) == frame)
    }
    let kinds = ControlFrame.Kind.allCases
    guard let first = bytes.first else { return }
    let kind = kinds[Int(first) % kinds.count]
    let body = Array(bytes.dropFirst().prefix(kind.bodyLimit))
    let frame = ControlFrame(kind: kind, requestID: 7, body: body)
    let stage = Stage.shared
    for payload in [bytes, frame.encode()] {
        let (actions, _) = stage.actions(for: .controlFrame(payload, from: stage.member))
        var sent = 0
        for case .send(let datagram, _) in actions {
            precondition(datagram.count <= 2_048, "a datagram of \(datagram.count) bytes")
            sent += 1
        }
        precondition(sent <= 64, "\(sent) datagrams for one")
    }
}

/// Checks that a non-member's datagram changes no state and gets no response. A handshake requires
/// a member's key.
private func fuzzNonMember(_ bytes: [UInt8]) {
    let source = SocketAddress(ip: .v4(0xC633_6401), port: 9)
    var datagrams = [bytes]
    // Pad to the valid sizes of initiations, responses, cookies and our second suite's messages.
    for (type, count) in [(1, 148), (2, 92), (3, 64), (5, 148), (6, 92)] as [(UInt8, Int)] {
        let filled = [type, 0, 0, 0] + bytes + [UInt8](repeating: 0, count: count)
        datagrams.append(Array(filled.prefix(count)))
    }
    for datagram in datagrams where !datagram.isEmpty {
        let (actions, after) = Stage.shared.actions(for: .datagram(datagram, from: source))
        let snapshot = StateSnapshot(after)
        precondition(snapshot == Stage.shared.snapshot, "a stranger changed the node")
        for action in actions {
            guard case .log(.debug, _) = action else {
                preconditionFailure("a stranger caused \(action)")
            }
        }
    }
}

/// Fuzzes SWIM among 20 members.
private func fuzzLiveness(_ bytes: [UInt8]) {
    let now = BootInstant(nanoseconds: 1_000_000_000)
    let nodes = (1...20).map { NodeID(Bytes32(word0: $0, word1: 2, word2: 3, word3: 4)) }
    var swim = SwimInstance(local: nodes[0], at: now)
    for node in nodes.dropFirst() { _ = swim.admit(node) }
    var actions: [SwimAction] = []
    let greeting = SwimMessage(kind: .gossip, incarnation: 0).encode()
    for node in nodes[2..<10] {
        withCoreContext(at: now, into: &actions) { swim.receive(greeting, from: node, &$0) }
    }
    actions = []
    let before = StateSnapshot(swim)
    withCoreContext(at: now, into: &actions) { swim.receive(bytes, from: nodes[1], &$0) }
    // Only malformed messages change nothing: an unexpected one still proves its sender alive.
    for case .dropped(.malformed) in actions {
        precondition(StateSnapshot(swim) == before)
    }
    precondition(actions.count <= 64)
    // Use real node IDs, since the fuzzer cannot guess 32 bytes.
    var gossip = SwimMessage(kind: .gossip, incarnation: 0)
    var reader = ByteReader(bytes.prefix(56))
    while let choice = try? reader.readBytes(3), let incarnation = try? reader.readUInt32() {
        let state: MemberState = [.alive, .dead, .left][Int(choice[0]) % 3]
        gossip.rumors.append(
            Rumor(
                state: state, subject: nodes[Int(choice[1]) % nodes.count],
                incarnation: incarnation, accuser: nodes[Int(choice[2]) % nodes.count]))
    }
    withCoreContext(at: now, into: &actions) { swim.receive(gossip.encode(), from: nodes[1], &$0) }
    precondition(swim.table.count == 19, "a member named members")
    for node in nodes[2..<10] {
        precondition(swim.state(of: node) == .alive, "a rumour outweighed the member's own word")
    }
}

/// Checks that decoded values survive a round trip, byte for byte if they are signed.
private func fuzzFacts(_ bytes: [UInt8]) {
    if let message = try? JoinMessage(decoding: bytes) {
        precondition((try? JoinMessage(decoding: message.encoded)) == message)
    }
    if let fact = try? RoleFact(decoding: bytes) {
        precondition((try? RoleFact(decoding: fact.encoded)) == fact)
    }
    if let fact = try? MemberListFact(decoding: bytes) {
        precondition((try? MemberListFact(decoding: fact.encoded)) == fact)
    }
    if let record = try? MachineRecord(decoding: bytes) {
        precondition((try? MachineRecord(decoding: record.encode())) == record)
    }
    if let list = try? RevocationList(decoding: bytes) {
        precondition((try? RevocationList(decoding: list.encode())) == list)
    }
    if let order = try? ClusterRestoreRequest(decoding: bytes) {
        precondition((try? ClusterRestoreRequest(decoding: order.encoded)) == order)
    }
    if let order = try? ClusterUpgradeRequest(decoding: bytes) {
        precondition((try? ClusterUpgradeRequest(decoding: order.encoded)) == order)
    }
    _ = (try? ClusterRestoreResponse(decoding: bytes), try? ClusterUpgradeResponse(decoding: bytes))
    _ = try? MaintenanceReport(decoding: bytes).findings(at: 1_800_000_000, host: "a")
    if let entry = try? LedgerEntry(decoding: bytes) { precondition(entry.encode() == bytes) }
    if let certificate = try? MembershipCertificate(decoding: bytes) {
        precondition(certificate.encode() == bytes)
    }
}

private func fuzzDecisions(_ bytes: [UInt8]) {
    _ = try? BootstrapMessage(decoding: bytes)
    if let policy = try? BootstrapPolicy(decoding: bytes) { precondition(policy.encoded == bytes) }
    if let reset = try? BootstrapReset(decoding: bytes) { precondition(reset.encoded == bytes) }
    if let certificate = try? DecisionCertificate(decoding: bytes) {
        precondition(certificate.encoded == bytes)
    }
}

/// Checks that a call message survives a round trip, and that a Service has only permitted names.
private func fuzzCallsAndServices(_ bytes: [UInt8]) {
    if let message = try? CallMessage(decoding: bytes) { precondition(message.encoded == bytes) }
    for service in MeshService.list(decoding: bytes) {
        precondition(
            service.aliases.allSatisfy { !$0.hasSuffix(".svc") && $0.utf8.allSatisfy { $0 > 32 } })
    }
}
