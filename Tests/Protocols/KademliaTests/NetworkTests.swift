import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// Returns the address of machine `index`. Each machine has its own /24.
func nodeAddress(_ index: Int) -> SocketAddress {
    SocketAddress(ip: .v4(0x2D00_0009 + UInt32(index) << 8), port: 6_881)
}

@Suite("A simulated DHT of up to 50 nodes")
struct NetworkTests {
    /// Creates a network in which all nodes bootstrap from the first.
    private func network(
        _ count: Int, rules: DHTRules = .plain, loss: Double, seed: UInt64
    ) -> VirtualDHT {
        var dht = VirtualDHT(seed: seed)
        dht.loss = loss
        for index in 0..<count {
            dht.add(nodeAddress(index), rules: rules, bootstrap: index == 0 ? [] : [nodeAddress(0)])
            dht.run(for: .milliseconds(100))
        }
        return dht
    }

    private func get(_ dht: inout VirtualDHT, _ index: Int) throws
        -> (operation: DHTOperation, walk: DHTLookupResult)
    {
        let result = dht.walk(nodeAddress(index)) {
            $0.get(signer.publicKey, salt: [], &$1)
        }
        return try #require(result)
    }

    private func put(
        _ value: StoredValue, after operation: DHTOperation, _ dht: inout VirtualDHT, _ index: Int
    ) throws -> DHTWriteResult {
        let result = dht.put(value, after: operation, from: nodeAddress(index))
        return try #require(result)
    }

    private var signer: SigningKey {
        SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 9, count: 32)))
    }

    @Test(
        "Nodes converge and store values and peers, with and without packet loss",
        .needsReleaseBuild, arguments: [0, 0.2], [1, 2] as [UInt64])
    func nodesConvergeAndStoreValues(_ loss: Double, _ seed: UInt64) throws {
        var dht = network(50, loss: loss, seed: seed)
        let hasConverged = dht.run(until: dht.now + .seconds(60)) { dht in
            dht.agents.values.allSatisfy { $0.node.nodeCount >= 8 }
        }
        let fewest = dht.agents.values.map(\.node.nodeCount).min() ?? 0
        #expect(hasConverged, "the least known node knows \(fewest) after a minute")

        // All nodes find a signed value that one node wrote.
        let first = try get(&dht, 7)
        #expect(first.walk.item == nil)
        let item = MutableItem(signing: .text("one"), with: signer, salt: [], sequence: 1)
        let storing = try put(.mutable(item), after: first.operation, &dht, 7)
        #expect(storing.stored >= 5, "\(storing)")
        for index in stride(from: 0, to: 50, by: 5) {
            let read = try get(&dht, index)
            #expect(read.walk.item == item, "node \(index) read \(read.walk)")
        }

        // Peers of an info-hash (BEP 5).
        let infoHash = KademliaID(hashing: Array("something".utf8))
        _ = dht.walk(nodeAddress(3)) {
            $0.findPeers(of: infoHash, announcing: 6_881, &$1)
        }
        dht.run(for: .seconds(10))
        let found = dht.walk(nodeAddress(41)) {
            $0.findPeers(of: infoHash, &$1)
        }
        #expect(found?.walk.peers == [nodeAddress(3)])

        // An immutable value.
        let value = StoredValue.immutable(Bencode.text("never changes").encoded)
        let before = dht.walk(nodeAddress(11)) {
            $0.get(value.target, &$1)
        }
        _ = try put(value, after: try #require(before?.operation), &dht, 11)
        let after = dht.walk(nodeAddress(44)) {
            $0.get(value.target, &$1)
        }
        #expect(after?.walk.value == value.value)
    }

    @Test("Compare-and-swap rejects a write that is based on a stale read")
    func compareAndSwapRejectsStaleWrite() throws {
        var dht = network(20, loss: 0, seed: 5)
        dht.run(for: .seconds(20))
        // Both read before either writes.
        let anna = try get(&dht, 3)
        let bert = try get(&dht, 12)
        let first = MutableItem(signing: .text("anna"), with: signer, salt: [], sequence: 10)
        let second = MutableItem(signing: .text("bert"), with: signer, salt: [], sequence: 11)
        let won = try put(.mutable(first), after: anna.operation, &dht, 3)
        #expect(won.conflicts == 0 && won.stored > 0)
        let lost = try put(.mutable(second), after: bert.operation, &dht, 12)
        #expect(lost.stored == 0 && lost.conflicts > 0, "\(lost)")
        let read = try get(&dht, 17)
        #expect(read.walk.item == first)
    }

    @Test("A restarted node rejoins the DHT from its snapshot")
    func nodeRejoinsFromSnapshot() throws {
        var dht = network(20, loss: 0, seed: 6)
        dht.run(for: .seconds(30))
        let snapshot = try #require(dht.agents[nodeAddress(5)]?.node.snapshot)
        dht.add(nodeAddress(5), rules: .plain, bootstrap: [])
        dht.with(nodeAddress(5)) { agent, context in agent.restore(snapshot, at: context.now.boot) }
        let isBack = dht.run(until: dht.now + .seconds(10)) { dht in
            dht.agents[nodeAddress(5)]?.node.nodeCount ?? 0 >= 8
        }
        #expect(isBack)
    }

    @Test("A departed node is removed from all routing tables within an hour")
    func departedNodeLeavesRoutingTables() {
        var dht = network(10, loss: 0, seed: 7)
        dht.run(for: .seconds(30))
        dht.remove(nodeAddress(4))
        let isForgotten = dht.run(until: dht.now + .seconds(3_600)) { dht in
            dht.agents.filter { $0.key != nodeAddress(4) }.values.allSatisfy { agent in
                !agent.node.contacts(.ipv4).contains { $0.address == nodeAddress(4) }
            }
        }
        #expect(isForgotten)
    }

    /// Measures 50 nodes for 30 minutes, after they have settled.
    @Test("An idle node sends less than 100 bytes per second", .needsReleaseBuild)
    func idleNodesAreQuiet() {
        var dht = network(50, rules: .members, loss: 0, seed: 8)
        dht.run(for: .seconds(300))
        let before = dht.sentBytes
        dht.run(for: .seconds(1_800))
        // Counts only KRPC bytes, without the 28 bytes of IP and UDP headers.
        let rate = Double(dht.sentBytes - before) / 1_800 / 50
        print("measured: an idle DHT node among 50 sends \(rate) bytes of KRPC per second")
        #expect(rate < 100)
    }
}
