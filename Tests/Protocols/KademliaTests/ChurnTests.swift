import Cryptography
import Glibc
import Kademlia
import MeshBase
import NetAddress
import Prerequisites
import Testing

/// Nodes leave without notice and new ones join, for hours. For a longer run:
///
///     CHURN_NODES=1000 CHURN_HOURS=24 .scripts/test --filter ChurnTests
@Suite("DHT churn", .needsReleaseBuild)
struct ChurnTests {
    private let secret = SecretBytes(copying: [UInt8](repeating: 1, count: 32))
    private let signer = SigningKey(seed: SecretBytes(copying: [UInt8](repeating: 9, count: 32)))

    private func member(_ number: Int) -> NodeID {
        var writer = ByteWriter()
        writer.write(UInt64(number))
        writer.pad(to: 32)
        return NodeID(Bytes32(writer.bytes) ?? .zero)
    }

    /// Each minute, 1% of the nodes are replaced by new ones with a single bootstrap address.
    @Test("The DHT stays connected and serves values at 1% churn per minute")
    func dhtSurvivesOnePercentChurn() throws {
        let count = setting("CHURN_NODES", default: 100)
        let minutes = setting("CHURN_HOURS", default: 1) * 60
        var dht = VirtualDHT(seed: 1)
        dht.connectsOnDiscovery = true
        var live: [SocketAddress] = []
        var born: [SocketAddress: BootInstant] = [:]
        func add(_ dht: inout VirtualDHT) {
            let address = nodeAddress(born.count)
            let known =
                live.isEmpty ? [] : [live[Int(dht.random.next(upperBound: UInt64(live.count)))]]
            dht.add(
                address, rules: .members, bootstrap: known, member: member(born.count),
                secret: secret)
            born[address] = dht.now
            live.append(address)
        }
        for _ in 0..<count { add(&dht) }
        let haveMet = dht.run(until: dht.now + .seconds(30)) { dht in
            live.allSatisfy { dht.found[$0] != nil && dht.agents[$0]?.node.nodeCount ?? 0 >= 8 }
        }
        #expect(haveMet, "\(live.count { dht.found[$0] == nil }) have found nobody")
        print("measured: \(count) members that start at once have met by \(dht.now)")

        let before = dht.sentBytes
        let begin = dht.now
        for minute in 0..<minutes {
            dht.run(for: .seconds(60))
            if minute > 0, minute.isMultiple(of: 60) {
                let reached = connected(live, in: dht)
                print("\(minute / 60) h: \(born.count - count) were replaced, connected \(reached)")
                fflush(nil)
            }
            let share = max(1, count / 100)
            for _ in 0..<share {
                let leaving = live.remove(at: Int(dht.random.next(upperBound: UInt64(live.count))))
                dht.remove(leaving)
            }
            // Add after removing, or a new node's only bootstrap contact could leave before it is
            // queried.
            for _ in 0..<share { add(&dht) }
        }
        dht.run(for: .seconds(60))
        let seconds = (dht.now - begin).inSeconds
        print(
            "measured: \(born.count - count) of \(count) members were replaced; each sends "
                + "\(Double(dht.sentBytes - before) / seconds / Double(count)) bytes of KRPC a second"
        )

        #expect(connected(live, in: dht) == [count, count])
        #expect(live.allSatisfy { dht.found[$0]?.isEmpty == false }, "each found a member")

        // Any node can read what any other node writes.
        var lost = 0
        for number in 0..<50 {
            let pair = (0..<2).map { _ in live[Int(dht.random.next(upperBound: UInt64(count)))] }
            let salt = [UInt8](repeating: UInt8(number), count: 4)
            let item = MutableItem(signing: .text("x"), with: signer, salt: salt, sequence: 1)
            let get = { (dht: inout VirtualDHT, address: SocketAddress) in
                dht.walk(address) {
                    $0.get(signer.publicKey, salt: salt, &$1)
                }
            }
            guard let walk = get(&dht, pair[0]) else { continue }
            _ = dht.put(.mutable(item), after: walk.operation, from: pair[0])
            lost += get(&dht, pair[1])?.walk.item == item ? 0 : 1
        }
        #expect(lost == 0)
    }

    /// Returns how many nodes the first one can reach through routing tables, and how many can
    /// reach it.
    private func connected(_ live: [SocketAddress], in dht: VirtualDHT) -> [Int] {
        let present = Set(live)
        var known: [SocketAddress: [SocketAddress]] = [:]
        var knownBy: [SocketAddress: [SocketAddress]] = [:]
        for (address, agent) in dht.agents {
            for contact in agent.node.contacts(.ipv4) where present.contains(contact.address) {
                known[address, default: []].append(contact.address)
                knownBy[contact.address, default: []].append(address)
            }
        }
        return [known, knownBy].map { edges in
            var reached: Set = [live[0]]
            var waiting = [live[0]]
            while let next = waiting.popLast() {
                for other in edges[next] ?? [] where reached.insert(other).inserted {
                    waiting.append(other)
                }
            }
            return reached.count
        }
    }
}
