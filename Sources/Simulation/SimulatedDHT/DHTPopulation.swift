import Kademlia
import MeshBase
import NetAddress
import SimulationSupport

/// The nodes of a DHT that is too large for real ones. Routing tables are computed from the sorted IDs.
package struct DHTPopulation: Sendable {
    /// The share of valid BEP 42 IDs in the real DHT is unknown, so the tests cover a range.
    package static let fewValidIDs: DHTPopulation = DHTPopulation(validShare: 0.15)
    package static let someValidIDs: DHTPopulation = DHTPopulation(validShare: 0.4)
    package static let manyValidIDs: DHTPopulation = DHTPopulation(validShare: 0.6)

    private static let size: Int = 200_000
    private static let bucketSize: Int = 8

    let contacts: [NodeContact]
    let positions: [SocketAddress: Int]

    private init(validShare: Double) {
        var random = SeededGenerator(seed: 1)
        contacts = (0..<Self.size).map { number in
            let address = SocketAddress(ip: .v4(0x5000_0009 + UInt32(number) << 10), port: 6_881)
            let seed = UInt8.random(in: 0...255, using: &random)
            let id =
                Double.random(in: 0..<1, using: &random) < validShare
                ? KademliaID(for: address.ip, seed: seed, random: &random)
                : KademliaID(random: &random)
            return NodeContact(id: id, address: address)
        }.sorted { $0.id < $1.id }
        positions = Dictionary(uniqueKeysWithValues: zip(contacts.map(\.address), 0...))
    }

    /// Returns the node's bucket for `target`, filled up with the closest nodes if it is not full.
    func closest(to target: KademliaID, knownTo position: Int) -> [NodeContact] {
        var bits = contacts[position].id.sharedBits(with: target) + 1
        while range(sharing: bits, with: target).count < Self.bucketSize { bits -= 1 }
        let near = range(sharing: bits, with: target)
        let known =
            near.count > 3 * Self.bucketSize ? sample(near, seed: position) : Array(contacts[near])
        return Array(known.sorted { $0.id ^ target < $1.id ^ target }.prefix(Self.bucketSize))
    }

    func sample(_ range: Range<Int>, seed: Int) -> [NodeContact] {
        var random = SplitMix64(UInt64(seed &+ range.lowerBound << 32))
        return (0..<Self.bucketSize).map { _ in contacts[random.pick(range)] }
    }

    private func range(sharing bits: Int, with target: KademliaID) -> Range<Int> {
        let start = contacts.partitioningIndex {
            $0.id > target || $0.id.sharedBits(with: target) >= bits
        }
        let end = contacts.partitioningIndex {
            $0.id > target && $0.id.sharedBits(with: target) < bits
        }
        return start..<end
    }
}
