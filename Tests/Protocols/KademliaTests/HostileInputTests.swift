import CoreInputs
import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import StateComparison
import Testing

@Suite("DHT node with hostile input")
struct HostileInputTests {
    private let start = BootInstant(nanoseconds: 1_000_000_000)

    private func node(_ rules: DHTRules, random: inout SeededGenerator) -> DHTNode {
        DHTNode(
            configuration: DHTConfiguration(rules: rules), at: start, random: &random)
    }

    private func query(
        _ method: KRPCQuery.Method, id: KademliaID, want: [IPFamily]? = nil,
        isReadOnly: Bool = false
    ) -> [UInt8] {
        KRPCMessage(
            transaction: [1, 2],
            body: .query(KRPCQuery(sender: id, method: method, want: want)),
            isReadOnly: isReadOnly
        ).encoded
    }

    private func answers(_ actions: [DHTAction]) -> [KRPCMessage] {
        actions.compactMap { action in
            guard case .send(let bytes, _, _) = action else { return nil }
            return try? KRPCMessage(decoding: bytes)
        }
    }

    private func ask(
        _ node: inout DHTNode, _ method: KRPCQuery.Method, from source: SocketAddress,
        random: inout SeededGenerator
    ) -> KRPCMessage.Body? {
        var actions: [DHTAction] = []
        withCoreContext(at: start, random: &random, into: &actions) {
            node.receive(
                query(method, id: KademliaID(random: &$0.random), isReadOnly: true), from: source,
                &$0)
        }
        return answers(actions).first?.body
    }

    /// Rejected input must not trigger a response that a spoofed source could exploit, either.
    @Test("Rejected input does not change the node's state")
    func rejectedInputChangesNothing() throws {
        var random = SeededGenerator(seed: 1)
        var node = node(.plain, random: &random)
        let answer = KRPCMessage(
            transaction: [0, 0, 0, 1], body: .response(KRPCResponse(sender: .init(random: &random)))
        ).encoded
        let ping = query(.ping, id: KademliaID(random: &random), isReadOnly: true)
        var inputs: [[UInt8]] = [answer, [], Array("de".utf8), Array("d1:y1:qe".utf8)]
        for _ in 0..<500 {
            var bytes = Bool.random(using: &random) ? answer : ping
            for _ in 0..<3 {
                bytes[Int(random.next(upperBound: UInt64(bytes.count)))] = UInt8(
                    truncatingIfNeeded: random.next())
            }
            inputs.append(bytes)
            inputs.append(Array(ping.prefix(Int(random.next(upperBound: UInt64(ping.count))))))
            inputs.append(random.bytes(64))
        }
        var rejected = 0
        var before = StateSnapshot(node)
        for input in inputs {
            var actions: [DHTAction] = []
            withCoreContext(at: start, random: &random, into: &actions) {
                node.receive(input, from: nodeAddress(3), &$0)
            }
            let after = StateSnapshot(node)
            // A mutation may produce a valid query, which can trigger a verification ping.
            if case .dropped? = actions.first {
                rejected += 1
                #expect(after.changes(since: before) == [], "\(input.hex)")
            }
            before = after
        }
        #expect(rejected > 1_000)
    }

    @Test("A put requires the write token of its source address")
    func putRequiresWriteToken() throws {
        var random = SeededGenerator(seed: 2)
        var node = node(.plain, random: &random)
        let value = StoredValue.immutable(Bencode.text("x").encoded)
        let body = ask(
            &node, .get(target: value.target, sequence: nil), from: nodeAddress(1), random: &random)
        guard case .response(let response) = body else {
            Issue.record("no answer")
            return
        }
        let token = try #require(response.token)
        let put = KRPCQuery.Method.put(value, comparing: nil, token: token)
        #expect(ask(&node, put, from: nodeAddress(2), random: &random) == .failure(.badToken))
        #expect(node.status.storedItems == 0)
        guard case .response = ask(&node, put, from: nodeAddress(1), random: &random) else {
            Issue.record("refused")
            return
        }
        #expect(node.status.storedItems == 1)
    }

    @Test("Invalid mutable puts get the error codes of BEP 44")
    func invalidPutsGetBEP44Errors() throws {
        var random = SeededGenerator(seed: 3)
        var node = node(.plain, random: &random)
        let signer = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 3, count: 32)))
        let item = { (text: String, sequence: Int64) in
            MutableItem(signing: .text(text), with: signer, salt: [], sequence: sequence)
        }
        let target = MutableItem.target(key: signer.publicKey, salt: [])
        guard
            case .response(let response) = ask(
                &node, .get(target: target, sequence: nil), from: nodeAddress(1), random: &random)
        else {
            Issue.record("no answer")
            return
        }
        let token = try #require(response.token)
        func put(_ item: MutableItem, _ comparing: Int64? = nil) -> KRPCFailure? {
            let body = ask(
                &node, .put(.mutable(item), comparing: comparing, token: token),
                from: nodeAddress(1),
                random: &random)
            if case .failure(let failure) = body { return failure }
            return nil
        }
        #expect(put(item("one", 5)) == nil)
        #expect(put(item("one", 5)) == nil, "the same again keeps it alive")
        #expect(put(item("other", 5)) == .staleSequence)
        #expect(put(item("older", 4)) == .staleSequence)
        #expect(put(item("two", 6), 4) == .compareFailed)
        #expect(put(item("two", 6), 0) == .compareFailed)
        var forged = item("two", 6)
        forged.value = Bencode.text("three").encoded
        #expect(put(forged, 5) == .badSignature)
        #expect(put(item("two", 6), 5) == nil)
        var long = item("two", 7)
        long.salt = [UInt8](repeating: 1, count: 65)
        #expect(put(long) == .saltTooBig)
        var big = item("two", 7)
        big.value = Bencode.bytes([UInt8](repeating: 1, count: 998)).encoded
        #expect(put(big) == .tooBig)

        // A client that has the current value gets only the sequence number.
        guard
            case .response(let known) = ask(
                &node, .get(target: target, sequence: 6), from: nodeAddress(1), random: &random)
        else {
            Issue.record("no answer")
            return
        }
        #expect(known.sequence == 6 && known.value == nil && known.signature == nil)
    }

    @Test("A query flood is rate-limited and adds nothing to the routing table", .needsReleaseBuild)
    func floodsAreBounded() {
        var random = SeededGenerator(seed: 4)
        var node = node(.world, random: &random)
        // On the public DHT, a node starts to serve after 15 minutes.
        var now = start + .seconds(16 * 60)
        var actions: [DHTAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { node.timeout(&$0) }
        #expect(node.status.isServing)
        var sent = 0
        for index in 0..<20_000 {
            now = now + .microseconds(500)
            let source = SocketAddress(
                ip: .v4(0x2D00_0001 + UInt32(index % 7_000) << 8), port: UInt16(1_000 + index))
            let target = KademliaID(random: &random)
            let method: KRPCQuery.Method =
                index % 2 == 0 ? .getPeers(infoHash: target) : .findNode(target: target)
            actions = []
            withCoreContext(at: now, random: &random, into: &actions) {
                node.receive(query(method, id: KademliaID(random: &$0.random)), from: source, &$0)
            }
            for case .send(let bytes, _, _) in actions { sent += bytes.count }
        }
        // Over ten seconds: the burst, then 8 kB/s, plus two verification pings per second.
        #expect(sent < 24_000 + 10 * 8_000 + 30 * 100, "\(sent) bytes were answered")
        #expect(node.nodeCount == 0)
    }

    @Test("Storage is limited to 500 items")
    func storageIsBounded() throws {
        var random = SeededGenerator(seed: 5)
        var node = node(.members, random: &random)
        var now = start
        for _ in 0..<3_000 {
            now = now + .milliseconds(50)
            let value = StoredValue.immutable(Bencode.bytes(random.bytes(100)).encoded)
            let source = nodeAddress(1)
            var actions: [DHTAction] = []
            withCoreContext(at: now, random: &random, into: &actions) {
                node.receive(
                    query(
                        .get(target: value.target, sequence: nil),
                        id: KademliaID(random: &$0.random),
                        isReadOnly: true), from: source, room: 1_000, &$0)
            }
            guard case .response(let response) = answers(actions).first?.body,
                let token = response.token
            else { continue }
            withCoreContext(at: now, random: &random, into: &actions) {
                node.receive(
                    query(
                        .put(value, comparing: nil, token: token),
                        id: KademliaID(random: &$0.random),
                        isReadOnly: true), from: source, &$0)
            }
        }
        #expect(node.status.storedItems == 500)
    }

    @Test("Read-only nodes stay out of routing tables and send no responses (BEP 43)")
    func readOnlyNodesStayOutOfTables() {
        var random = SeededGenerator(seed: 6)
        var node = node(.plain, random: &random)
        for isReadOnly in [true, false] {
            var actions: [DHTAction] = []
            withCoreContext(at: start, random: &random, into: &actions) {
                node.receive(
                    query(.ping, id: KademliaID(random: &$0.random), isReadOnly: isReadOnly),
                    from: nodeAddress(1), &$0)
            }
            // One response, plus a verification ping unless the sender is read-only.
            #expect(answers(actions).count == (isReadOnly ? 1 : 2))
        }
        var quiet = self.node(.world, random: &random)
        var actions: [DHTAction] = []
        withCoreContext(at: start, random: &random, into: &actions) {
            quiet.receive(
                query(.ping, id: KademliaID(random: &$0.random)), from: nodeAddress(1), &$0)
        }
        #expect(answers(actions).isEmpty)
    }

    @Test("A response in the private DHT is never larger than its query")
    func privateDHTDoesNotAmplify() {
        var random = SeededGenerator(seed: 7)
        var node = node(.members, random: &random)
        for room in stride(from: 60, through: 1_100, by: 20) {
            let message = query(
                .findNode(target: KademliaID(random: &random)), id: KademliaID(random: &random),
                isReadOnly: true)
            var actions: [DHTAction] = []
            withCoreContext(at: start, random: &random, into: &actions) {
                node.receive(message, from: nodeAddress(1), room: max(room, message.count), &$0)
            }
            #expect(answers(actions).count == 1)
            for case .send(let bytes, _, _) in actions {
                #expect(bytes.count <= max(room, message.count))
            }
        }
    }
}
