import CoreInputs
import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Testing

@Suite("Signals through the DHT")
struct SignalTests {
    private let secret: SecretBytes = SecretBytes(copying: [UInt8](repeating: 1, count: 32))
    private let rotated: SecretBytes = SecretBytes(copying: [UInt8](repeating: 2, count: 32))

    /// A DHT with connected members, which listen.
    private func dht(members: ClosedRange<Int>) -> VirtualDHT {
        var dht = VirtualDHT(seed: 1)
        for index in 0..<12 {
            dht.add(
                nodeAddress(index), rules: .plain, bootstrap: index == 0 ? [] : [nodeAddress(0)])
        }
        dht.run(for: .seconds(10))
        for number in members {
            let seed = SecretBytes(copying: [UInt8](repeating: UInt8(number), count: 32))
            dht.add(
                nodeAddress(number), rules: .plain, bootstrap: [nodeAddress(0)],
                member: SigningKey(seed: seed).publicKey, secret: secret)
            dht.with(nodeAddress(number)) { agent, context in
                agent.setClientOnly(true)
                agent.setIsolated(false, at: context.now.boot)
                agent.setEffort(
                    DHTEffort(scanPeriod: nil, pollInterval: SignalTiming.idlePoll),
                    at: context.now.boot)
            }
        }
        dht.run(for: .seconds(30))
        return dht
    }

    private func send(
        _ payload: [UInt8], from number: Int, in dht: inout VirtualDHT, isWide: Bool = false
    ) {
        dht.with(nodeAddress(number)) { agent, context in
            agent.sendSignal(payload, coversAdjacentHours: isWide, at: context.now.boot)
        }
    }

    @Test("A listener receives each signal once, within one poll")
    func delivery() {
        var dht = dht(members: 101...102)
        for payload in [[1], [2]] as [[UInt8]] {
            send(payload, from: 101, in: &dht)
            dht.run(for: .seconds(12))
        }
        #expect(dht.signals == [nodeAddress(102): [[1], [2]]])
    }

    @Test("Signals that five members write at once all arrive")
    func concurrentWriters() {
        var dht = dht(members: 101...106)
        for number in 101...105 { send([UInt8(number)], from: number, in: &dht) }
        dht.run(for: .seconds(20))
        #expect(Set(dht.signals[nodeAddress(106)] ?? []) == Set((101...105).map { [$0] }))
    }

    @Test("A signal that covers the adjacent hours reaches a member whose clock is an hour off")
    func wrongClock() {
        var dht = dht(members: 101...102)
        dht.clockError[nodeAddress(102)] = 3_600
        dht.run(for: .seconds(20))
        for isWide in [false, true] {
            send([isWide ? 2 : 1], from: 101, in: &dht, isWide: isWide)
            dht.run(for: .seconds(20))
        }
        #expect(dht.signals[nodeAddress(102)] == [[2]])
    }

    @Test("A member that has stopped publishing under the token exchanges no signals under it")
    func closedToken() {
        var dht = dht(members: 101...103)
        for number in 101...102 {
            dht.with(nodeAddress(number)) { agent, context in
                agent.setRotatedSecret(rotated, at: context.now.boot)
                agent.setPublishesUnderToken(false, at: context.now.boot)
            }
        }
        for number in [101, 103] { send([UInt8(number)], from: number, in: &dht) }
        dht.run(for: .seconds(30))
        #expect(dht.signals == [nodeAddress(102): [[101]]])
    }
}

@Suite("The external address that DHT nodes report")
struct ExternalAddressTests {
    /// A node whose lookups get one response from each observer.
    private struct Bench {
        var random: SeededGenerator = SeededGenerator(seed: 1)
        var node: DHTNode
        var changes: Int = 0

        init() {
            node = DHTNode(
                configuration: DHTConfiguration(rules: .plain), at: .zero, random: &random)
            node.addBootstrap((1...8).map(nodeAddress), at: .zero)
        }

        mutating func lookUp(seenAt address: (_ observer: Int) -> SocketAddress) throws {
            var actions: [DHTAction] = []
            _ = withCoreContext(at: .zero, random: &random, into: &actions) {
                node.get(KademliaID(random: &$0.random), &$0)
            }
            while let action = actions.popLast() {
                if case .observed = action { changes += 1 }
                guard case .send(let bytes, let target, _) = action else { continue }
                let observer = try #require((1...8).first { nodeAddress($0) == target })
                let id = KademliaID(hashing: [UInt8(observer)])
                let response = KRPCMessage(
                    transaction: try KRPCMessage(decoding: bytes).transaction,
                    body: .response(KRPCResponse(sender: id)), observed: address(observer))
                withCoreContext(at: .zero, random: &random, into: &actions) {
                    node.receive(response.encoded, from: target, &$0)
                }
            }
        }
    }

    private func address(_ host: UInt32, port: Int) -> SocketAddress {
        SocketAddress(ip: .v4(0x2D12_0000 + host), port: UInt16(port))
    }

    @Test("Random ports are recognized, and do not change the address again")
    func randomPorts() throws {
        var bench = Bench()
        try bench.lookUp { address(1, port: 2_000 + $0) }
        #expect(bench.node.hasRandomPorts)
        let changes = bench.changes
        try bench.lookUp { address(1, port: 3_000 + $0) }
        #expect(bench.changes == changes)
    }

    @Test("One lookup detects a new address, and two liars do not change it")
    func newAddress() throws {
        var bench = Bench()
        try bench.lookUp { _ in address(1, port: 7) }
        try bench.lookUp { address($0 <= 2 ? 9 : 1, port: 7) }
        #expect(bench.changes == 1)
        try bench.lookUp { _ in address(2, port: 7) }
        #expect(bench.node.observedAddress(.ipv4) == address(2, port: 7))
        #expect(!bench.node.hasRandomPorts)
    }
}
