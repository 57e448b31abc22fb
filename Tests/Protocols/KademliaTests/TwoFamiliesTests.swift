import CoreInputs
import Kademlia
import MeshBase
import NetAddress
import Testing

/// Returns the IPv6 address of machine `index`. Each machine has its own /64.
private func nodeAddress6(_ index: Int) -> SocketAddress {
    SocketAddress(ip: .v6(0x2001_0DB8_0000_0000 + UInt64(index), 1), port: 6_881)
}

@Suite("IPv4 and IPv6 (BEP 32)")
struct TwoFamiliesTests {
    @Test("A response with IPv4 and IPv6 nodes and peers survives a round trip")
    func dualStackResponseRoundTrips() throws {
        let id = [UInt8](repeating: 0x61, count: 20)
        let name = [UInt8](repeating: 0x62, count: 20)
        let four: [UInt8] = [45, 18, 1, 2, 0x1A, 0xE1]
        let six = try hex("20010db8000000000000000000000009") + [0x1A, 0xE1]
        var bytes = Array("d1:rd2:id20:".utf8) + id
        bytes += Array("5:nodes26:".utf8) + name + four
        bytes += Array("6:nodes638:".utf8) + name + six
        bytes += Array("5:token2:xx6:valuesl6:".utf8) + four + Array("18:".utf8) + six
        bytes += Array("ee1:t2:aa1:y1:re".utf8)
        let message = try KRPCMessage(decoding: bytes)
        guard case .response(let response) = message.body else {
            Issue.record("not an answer")
            return
        }
        let addresses = [try address("45.18.1.2:6881"), try address("[2001:db8::9]:6881")]
        #expect(response.nodes.map(\.address) == addresses)
        #expect(response.peers == addresses)
        #expect(message.encoded == bytes)
    }

    @Test("A response lists the families in want, or else the family of the query")
    func wantSelectsAddressFamilies() throws {
        var random = SeededGenerator(seed: 1)
        let start = BootInstant(nanoseconds: 1_000_000_000)
        var node = DHTNode(
            configuration: DHTConfiguration(rules: .plain), at: start, random: &random)
        // One node of each family responds to a ping and enters the routing table.
        for known in [nodeAddress(1), nodeAddress6(1)] {
            var actions: [DHTAction] = []
            let query = KRPCMessage(
                transaction: [1],
                body: .query(KRPCQuery(sender: KademliaID(random: &random), method: .ping)))
            withCoreContext(at: start, random: &random, into: &actions) {
                node.receive(query.encoded, from: known, &$0)
            }
            for case .send(let bytes, let target, _) in actions {
                let message = try KRPCMessage(decoding: bytes)
                guard case .query = message.body else { continue }
                let answer = KRPCMessage(
                    transaction: message.transaction,
                    body: .response(KRPCResponse(sender: KademliaID(random: &random))))
                withCoreContext(at: start, random: &random, into: &actions) {
                    node.receive(answer.encoded, from: target, &$0)
                }
            }
        }
        #expect(node.status.nodesIPv4 == 1 && node.status.nodesIPv6 == 1)
        func nodes(from asker: SocketAddress, want: [IPFamily]?) throws -> [SocketAddress] {
            var actions: [DHTAction] = []
            let query = KRPCQuery(
                sender: KademliaID(random: &random),
                method: .findNode(target: KademliaID(random: &random)), want: want)
            withCoreContext(at: start, random: &random, into: &actions) {
                node.receive(
                    KRPCMessage(transaction: [2], body: .query(query), isReadOnly: true).encoded,
                    from: asker, &$0)
            }
            let sent = actions.first { if case .send = $0 { true } else { false } }
            guard case .send(let bytes, _, _)? = sent,
                case .response(let response) = try KRPCMessage(decoding: bytes).body
            else { return [] }
            return response.nodes.map(\.address)
        }
        #expect(try nodes(from: nodeAddress(9), want: nil) == [nodeAddress(1)])
        #expect(try nodes(from: nodeAddress6(9), want: nil) == [nodeAddress6(1)])
        #expect(try nodes(from: nodeAddress(9), want: [.ipv6]) == [nodeAddress6(1)])
        #expect(
            try nodes(from: nodeAddress6(9), want: [.ipv4, .ipv6]) == [
                nodeAddress(1), nodeAddress6(1),
            ])
    }

    @Test("An IPv6-only DHT converges, uses BEP 42 IDs and stores peers")
    func ipv6OnlyDHTConverges() throws {
        var dht = VirtualDHT(seed: 2)
        for index in 0..<20 {
            dht.add(
                nodeAddress6(index), rules: .world, bootstrap: index == 0 ? [] : [nodeAddress6(0)],
                isPublic: true)
            dht.run(for: .milliseconds(200))
        }
        let hasConverged = dht.run(until: dht.now + .seconds(60)) { dht in
            dht.agents.values.allSatisfy { $0.node.status.nodesIPv6 >= 8 }
        }
        #expect(hasConverged)
        for (address, agent) in dht.agents {
            #expect(agent.node.ownID(.ipv6)?.isSecured(by: address.ip) == true)
        }
        let infoHash = KademliaID(hashing: Array("something".utf8))
        _ = dht.walk(nodeAddress6(3)) {
            $0.findPeers(of: infoHash, announcing: 6_881, &$1)
        }
        dht.run(for: .seconds(10))
        let found = dht.walk(nodeAddress6(17)) {
            $0.findPeers(of: infoHash, &$1)
        }
        #expect(found?.walk.peers == [nodeAddress6(3)])
    }
}
