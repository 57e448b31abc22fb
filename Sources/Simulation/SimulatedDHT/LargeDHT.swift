import Kademlia
import MeshBase
import NetAddress
import SimulationSupport

/// A public DHT in which half of the nodes that others list are gone. Its nodes only respond.
package struct LargeDHT: Sendable {
    /// Responds with random nodes, and is always online.
    package static let router: SocketAddress = SocketAddress(ip: .v4(0x3F00_0001), port: 6_881)

    /// After each session, a node loses its items and is online with a chance of one half.
    private static let sessionSeconds: UInt64 = 3_600

    private struct Slot: Hashable {
        let position: Int
        let session: UInt64
        let target: KademliaID
    }

    private let population: DHTPopulation
    private var items: [Slot: MutableItem] = [:]

    package init(_ population: DHTPopulation) { self.population = population }

    /// Whether the address belongs to a node, which may be gone.
    package func contains(_ address: SocketAddress) -> Bool {
        address == Self.router || population.positions[address] != nil
    }

    /// Returns the response of the node at `target`, or `nil` if it is gone.
    package mutating func respond(
        to bytes: [UInt8], from source: SocketAddress, at target: SocketAddress, now: BootInstant
    ) -> [UInt8]? {
        guard let message = try? KRPCMessage(decoding: bytes), case .query(let query) = message.body
        else { return nil }
        let body: KRPCMessage.Body
        if let position = population.positions[target] {
            guard let session = session(of: position, at: now) else { return nil }
            body = respond(to: query, at: position, in: session)
        } else {
            var response = KRPCResponse(sender: KademliaID(hashing: []))
            response.nodes = population.sample(
                population.contacts.indices,
                seed: message.transaction.reduce(0) { $0 << 8 | Int($1) })
            body = .response(response)
        }
        return KRPCMessage(transaction: message.transaction, body: body, observed: source).encoded
    }

    /// Returns the number of the node's current session, or `nil` while the node is gone.
    private func session(of position: Int, at now: BootInstant) -> UInt64? {
        let offset = UInt64(position) &* 7_919 % Self.sessionSeconds
        let session = (now.nanoseconds / 1_000_000_000 + offset) / Self.sessionSeconds
        var random = SplitMix64(UInt64(position) << 32 | session)
        return random.chance(0.5) ? session : nil
    }

    private mutating func respond(
        to query: KRPCQuery, at position: Int, in session: UInt64
    ) -> KRPCMessage.Body {
        var response = KRPCResponse(sender: population.contacts[position].id)
        switch query.method {
        case .findNode(let target):
            response.nodes = population.closest(to: target, knownTo: position)
        case .get(let target, let knownSequence):
            if query.want != [] {
                response.nodes = population.closest(to: target, knownTo: position)
            }
            response.token = [1]
            let item = items[Slot(position: position, session: session, target: target)]
            response.sequence = item?.sequence
            if let item, item.sequence > knownSequence ?? .min {
                response.value = item.value
                response.key = item.key
                response.signature = item.signature
            }
        case .put(let value, let expectedSequence, _):
            guard case .mutable(let item) = value else { break }
            let slot = Slot(position: position, session: session, target: value.target)
            if let stored = items[slot], stored != item {
                guard expectedSequence ?? stored.sequence == stored.sequence else {
                    return .failure(.compareFailed)
                }
                guard item.sequence > stored.sequence else { return .failure(.staleSequence) }
            }
            items[slot] = item
        default:
            break
        }
        return .response(response)
    }
}
