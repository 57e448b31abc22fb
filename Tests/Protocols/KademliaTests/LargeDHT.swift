import Kademlia
import MeshBase
import NetAddress

/// A public DHT that is too large for real nodes. Routing tables are computed from the sorted IDs.
struct LargeDHT {
    static let router = SocketAddress(ip: .v4(0x3F00_0001), port: 6_881)

    private let contacts: [NodeContact]
    private let positions: [SocketAddress: Int]
    /// The nodes that others still list, but that never respond.
    private let gone: Set<Int>
    private var items: [Int: [KademliaID: MutableItem]] = [:]

    init(size: Int, validShare: Double, goneShare: Double) {
        var random = SeededGenerator(seed: 1)
        contacts = (0..<size).map { number in
            let address = SocketAddress(ip: .v4(0x4000_0009 + UInt32(number) << 10), port: 6_881)
            let seed = UInt8.random(in: 0...255, using: &random)
            let id =
                Double.random(in: 0..<1, using: &random) < validShare
                ? KademliaID(for: address.ip, seed: seed, random: &random)
                : KademliaID(random: &random)
            return NodeContact(id: id, address: address)
        }.sorted { $0.id < $1.id }
        positions = Dictionary(uniqueKeysWithValues: zip(contacts.map(\.address), 0...))
        gone = Set((0..<size).filter { _ in Double.random(in: 0..<1, using: &random) < goneShare })
    }

    func contains(_ address: SocketAddress) -> Bool {
        address == Self.router || positions[address].map { !gone.contains($0) } == true
    }

    mutating func respond(to bytes: [UInt8], from source: SocketAddress, at target: SocketAddress)
        -> [UInt8]?
    {
        guard let message = try? KRPCMessage(decoding: bytes), case .query(let query) = message.body
        else { return nil }
        var response = KRPCResponse(sender: KademliaID(hashing: []))
        if let position = positions[target] {
            response = respond(to: query.method, at: position)
        } else {
            let seed = message.transaction.reduce(0) { $0 << 8 | Int($1) }
            response.nodes = sample(contacts.indices, seed: seed).map { contacts[$0] }
        }
        return KRPCMessage(
            transaction: message.transaction, body: .response(response), observed: source
        ).encoded
    }

    private mutating func respond(to method: KRPCQuery.Method, at position: Int) -> KRPCResponse {
        var response = KRPCResponse(sender: contacts[position].id)
        switch method {
        case .findNode(let target):
            response.nodes = closest(to: target, knownTo: position)
        case .get(let target, _):
            let item = items[position]?[target]
            response.nodes = closest(to: target, knownTo: position)
            response.token = [1]
            response.value = item?.value
            response.key = item?.key
            response.signature = item?.signature
            response.sequence = item?.sequence
        case .put(let value, _, _):
            if case .mutable(let item) = value {
                items[position, default: [:]][value.target] = item
            }
        default:
            break
        }
        return response
    }

    /// Returns the node's bucket for `target`, filled up with the closest nodes if it is not full.
    private func closest(to target: KademliaID, knownTo position: Int) -> [NodeContact] {
        var bits = contacts[position].id.sharedBits(with: target) + 1
        while range(sharing: bits, with: target).count < 8 { bits -= 1 }
        let near = range(sharing: bits, with: target)
        let known = near.count > 24 ? sample(near, seed: position) : Array(near)
        return Array(
            known.map { contacts[$0] }.sorted { $0.id ^ target < $1.id ^ target }.prefix(8))
    }

    private func sample(_ range: Range<Int>, seed: Int) -> [Int] {
        var random = SeededGenerator(seed: UInt64(seed &+ range.lowerBound << 32))
        return (0..<8).map { _ in Int.random(in: range, using: &random) }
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
