import Cryptography
import Kademlia
import MeshBase
import NetAddress
import Testing

@Suite("The beacon of a cluster")
struct BeaconTests {
    private var dht: VirtualDHT = VirtualDHT(seed: 1)

    init() {
        for index in 0..<12 {
            dht.add(
                nodeAddress(index), rules: .plain, bootstrap: index == 0 ? [] : [nodeAddress(0)])
        }
        dht.run(for: .seconds(10))
    }

    private func secret(_ byte: UInt8) -> SecretBytes {
        SecretBytes(copying: [UInt8](repeating: byte, count: 32))
    }

    private mutating func add(_ number: Int, as role: Beacon.Role, mesh: UInt8 = 1) {
        dht.add(
            nodeAddress(number), rules: .plain, bootstrap: [nodeAddress(0)],
            member: SigningKey(seed: secret(UInt8(number))).publicKey, secret: secret(mesh))
        dht.with(nodeAddress(number)) { agent, context in
            agent.setClientOnly(true)
            agent.setIsolated(false, at: context.now.boot)
            agent.setBeaconRole(role, at: context.now.boot)
        }
    }

    private func hasFound(_ number: Int) -> Bool {
        dht.agents[nodeAddress(number)]?.hasFoundBeacon == true
    }

    @Test("A reader finds the beacon once a member writes it, and not the beacon of another mesh")
    mutating func findsOwnMesh() {
        add(101, as: .reader)
        add(102, as: .writer, mesh: 2)
        dht.run(for: .seconds(30))
        #expect(!hasFound(101))
        add(103, as: .writer)
        dht.run(for: .seconds(60))
        #expect(hasFound(101))
    }

    @Test("A reader with the token and a wrong clock finds the beacon of a closed token")
    mutating func closedToken() {
        add(101, as: .writer)
        let rotated = secret(9)
        dht.with(nodeAddress(101)) { agent, context in
            agent.setRotatedSecret(rotated, at: context.now.boot)
            agent.setPublishesUnderToken(false, at: context.now.boot)
        }
        // DHT nodes have dropped the first value by then.
        dht.run(for: .seconds(3 * 3_600))
        dht.clockError[nodeAddress(102)] = -400 * 86_400
        add(102, as: .reader)
        dht.run(for: .seconds(10))
        #expect(hasFound(102))
        #expect(dht.found[nodeAddress(102)] == nil)
    }
}
