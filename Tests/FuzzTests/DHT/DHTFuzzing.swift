import CoreInputs
import Cryptography
import Kademlia
import MeshBase
import MeshNode
import NetAddress
import PathDiscovery
import StateComparison

/// Fuzzes the DHT parsers on the node's UDP port with input from a non-member or a malicious
/// member. The first byte selects the target. A violated invariant traps.
package func fuzzDHT(_ input: [UInt8]) {
    guard let choice = input.first else { return }
    let bytes = Array(input.dropFirst())
    switch choice % 6 {
    case 0: fuzzBencode(bytes)
    case 1: fuzzKRPCQuery(bytes)
    case 2: fuzzKRPCResponse(bytes)
    case 3:
        fuzzSlot(bytes)
        fuzzSignals(bytes)
    case 4: fuzzEnvelope(bytes)
    default: fuzzContact(bytes)
    }
}

/// The libFuzzer entry point that `.scripts/fuzz` links.
@_cdecl("fuzz_dht")
package func fuzzOneDatagram(_ bytes: UnsafePointer<UInt8>?, _ count: Int) -> Int32 {
    fuzzDHT(Array(UnsafeBufferPointer(start: bytes, count: count)))
    return 0
}

private let start = BootInstant(nanoseconds: 1_000_000_000)
private let stranger = SocketAddress(ip: .v4(0x2D12_0102), port: 6_881)
private let other = SocketAddress(ip: .v4(0x2D12_0202), port: 6_881)

private func secret(_ tag: UInt8) -> SecretBytes {
    SecretBytes(copying: [UInt8](repeating: tag, count: 32))
}

/// Checks that decoding and re-encoding is lossless, which signatures depend on.
private func fuzzBencode(_ bytes: [UInt8]) {
    guard let value = try? Bencode(decoding: bytes) else { return }
    precondition(value.encoded == bytes)
}

/// Checks that a datagram gets at most one bounded response, and changes no state if dropped.
private func fuzzKRPCQuery(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 1)
    var node = DHTNode(configuration: DHTConfiguration(rules: .plain), at: start, random: &random)
    if let message = try? KRPCMessage(decoding: bytes) { checkStability(of: message) }
    let before = StateSnapshot(node)
    var actions: [DHTAction] = []
    withCoreContext(at: start, random: &random, into: &actions) {
        node.receive(bytes, from: stranger, &$0)
    }
    var answers = 0
    for action in actions {
        switch action {
        case .send(let answer, let target, _):
            precondition(target == stranger && answer.count <= 1_024)
            guard let message = try? KRPCMessage(decoding: answer) else {
                preconditionFailure("an answer that cannot be read")
            }
            if case .query = message.body { continue }
            answers += 1
        case .dropped:
            precondition(StateSnapshot(node) == before)
        default: break
        }
    }
    precondition(answers <= 1)
}

/// Checks that a message is stable after one round trip. The first may lose an unknown method or
/// invalid text.
private func checkStability(of message: KRPCMessage) {
    if case .failure = message.body { return }
    guard let once = try? KRPCMessage(decoding: message.encoded) else {
        preconditionFailure("a message that was written cannot be read")
    }
    precondition((try? KRPCMessage(decoding: once.encoded)) == once)
}

/// Fuzzes the fields of a forged response whose transaction ID and source are correct.
private func fuzzKRPCResponse(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 2)
    var node = DHTNode(configuration: DHTConfiguration(rules: .plain), at: start, random: &random)
    node.addBootstrap([stranger], at: start)
    var actions: [DHTAction] = []
    let signer = SigningKey(seed: secret(3))
    _ = withCoreContext(at: start, random: &random, into: &actions) {
        node.get(signer.publicKey, salt: [], &$0)
    }
    let questions = actions.compactMap { action -> KRPCMessage? in
        guard case .send(let bytes, _, _) = action else { return nil }
        return try? KRPCMessage(decoding: bytes)
    }
    guard let question = questions.first else { preconditionFailure("nobody was asked") }
    let answer =
        Array("d1:r".utf8) + bytes + Array("1:t4:".utf8) + question.transaction
        + Array("1:y1:re".utf8)
    actions = []
    withCoreContext(at: start, random: &random, into: &actions) {
        node.receive(answer, from: stranger, &$0)
    }
    for case .lookupFinished(_, let walk) in actions {
        precondition(walk.item?.isAuthentic ?? true)
    }
    for case .earlyResult(_, let item) in actions { precondition(item.isAuthentic) }
    precondition(node.nodeCount <= 1)
}

/// Fuzzes the plaintext of a rendezvous slot, as written by a token holder.
private func fuzzSlot(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 4)
    let now = Now(boot: start, wall: WallTime(seconds: 1_700_000_000, nanoseconds: 0))
    let node = SigningKey(seed: secret(5)).publicKey
    var rendezvous = Rendezvous(node: node, secret: secret(6), at: start)
    rendezvous.setEndpoints([other], at: start)
    var actions: [RendezvousAction] = []
    withCoreContext(at: now, random: &random, into: &actions) { rendezvous.timeout(&$0) }
    guard case .lookUp(let slot, _, _)? = actions.first else { return }
    let keys = RendezvousKeys(slot, secret: secret(6))
    // Try the input unchanged and padded to the slot size.
    let size = RendezvousContent.plainSize
    let filled = Array((bytes + [UInt8](repeating: 0, count: size)).prefix(size))
    for plain in [bytes, filled] {
        let content = RendezvousContent.seal(plain: plain, slot: slot, keys: keys, random: &random)
        guard content.encoded.count <= MutableItem.valueLimit else { return }
        let item = MutableItem(signing: content, with: keys.signer, salt: keys.salt, sequence: 1)
        var copy = rendezvous
        actions = []
        withCoreContext(at: now, into: &actions) { copy.earlyResult(slot, item: item, &$0) }
        withCoreContext(at: now, random: &random, into: &actions) {
            copy.read(slot, item: item, storageNodes: 1, &$0)
        }
        for case .found(let records) in actions {
            precondition(records.count <= 6 && !records.isEmpty)
        }
        for case .write(_, let written) in actions {
            precondition(written.isAuthentic && written.sequence > item.sequence)
        }
    }
}

/// Fuzzes the plaintext of the signal slot and a punch request in it, as written by a token holder.
private func fuzzSignals(_ bytes: [UInt8]) {
    let listed = (try? Signal.decode(list: bytes))?.map(\.payload) ?? []
    // Behind a valid node ID and attempt, short inputs reach the later fields.
    for payload in [bytes, [UInt8](repeating: 7, count: 36) + bytes] + listed {
        guard let request = try? MeetingRequest(decoding: payload) else { continue }
        precondition((try? MeetingRequest(decoding: request.encoded)) == request)
        var random = SeededGenerator(seed: 5)
        var finder = PathFinder(configuration: contactConfiguration)
        var actions: [PathAction] = []
        withCoreContext(at: start, random: &random, into: &actions) {
            finder.receive(request, isUnderRotatedSecret: false, &$0)
        }
        while let due = finder.deadline, due < start + .seconds(70) {
            withCoreContext(at: max(due, start), random: &random, into: &actions) {
                finder.timeout(&$0)
            }
        }
        // A request without a reply causes only openers, and knocks at private addresses.
        for case .send(_, let target) in actions { precondition(target.ip.isInternal) }
        precondition(
            actions.count <= 40 && finder.deadline ?? .distantFuture > start + .seconds(60))
    }
}

/// Fuzzes the member DHT's envelope, with raw input and with input sealed by a member.
private func fuzzEnvelope(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 7)
    let envelope = DHTEnvelope(discoverySecret: secret(8))
    precondition(envelope.open(bytes) == nil)
    let sealed = envelope.seal(bytes, room: 64, random: &random)
    guard let (message, room) = envelope.open(sealed) else {
        preconditionFailure("what was sealed does not open")
    }
    precondition(message == bytes && room >= 64)
    for index in [0, 3, 4, 27, 28, sealed.count - 1] {
        var changed = sealed
        changed[index] ^= 1
        precondition(envelope.open(changed) == nil)
    }
}

private var contactConfiguration: PathConfiguration {
    PathConfiguration(
        meshID: [UInt8](repeating: 1, count: 16), discoverySecret: secret(11),
        admissionSecret: secret(12), signingKey: SigningKey(seed: secret(10)),
        staticKey: StaticPrivateKey(secret(13)),
        credential: [1], suites: 1, capabilities: 0, bootNonce: 1,
        verifyCredential: { bytes in
            guard bytes.count == 64, let node = Bytes32(bytes.prefix(32)),
                let key = Bytes32(bytes.suffix(32))
            else { return nil }
            return PeerCredential(node: NodeID(node), staticKey: StaticPublicKey(key))
        })
}

/// Fuzzes first-contact datagrams, both raw and sealed by a token holder.
private func fuzzContact(_ bytes: [UInt8]) {
    var random = SeededGenerator(seed: 9)
    let configuration = contactConfiguration
    let keys = ContactKeys(discoverySecret: secret(11))
    var datagrams = [bytes]
    for kind in [EnvelopeKind.hello, .welcome, .knock] {
        datagrams.append(keys.sealContact(kind, bytes, random: &random))
    }
    for datagram in datagrams {
        var finder = PathFinder(configuration: configuration)
        let before = StateSnapshot(finder)
        var actions: [PathAction] = []
        withCoreContext(at: start, random: &random, into: &actions) {
            finder.receive(datagram, from: stranger, &$0)
        }
        for action in actions {
            switch action {
            case .send(let answer, let target):
                precondition(target == stranger && answer.count <= datagram.count)
            case .dropped:
                precondition(StateSnapshot(finder) == before)
            default: break
            }
        }
    }
    _ = try? PathMessage(decoding: bytes)
}
