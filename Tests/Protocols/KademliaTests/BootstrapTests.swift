import CoreInputs
import Kademlia
import MeshBase
import NetAddress
import Testing

@Suite("Joining the public DHT")
struct BootstrapTests {
    private static let start = BootInstant(nanoseconds: 1_000_000_000)
    fileprivate static let target = KademliaID(hashing: [1])
    private static let router = nodeAddress(0)

    /// A node, and scripted DHT nodes that respond at once.
    private struct Stage {
        var random = SeededGenerator(seed: 1)
        var node: DHTNode
        var others: [SocketAddress: KRPCResponse] = [:]
        /// Whether the responses repeat the `ro` flag of the query.
        var echoesReadOnly = false
        var queried: Set<SocketAddress> = []
        var written: Set<SocketAddress> = []

        init() {
            node = DHTNode(
                configuration: DHTConfiguration(rules: .world, families: [.ipv4]),
                at: BootstrapTests.start, random: &random)
        }

        mutating func contacts(_ numbers: Range<Int>, areValid: Bool) -> [NodeContact] {
            var contacts: [NodeContact] = []
            for address in numbers.map(nodeAddress) {
                let id =
                    areValid
                    ? KademliaID(for: address.ip, seed: 1, random: &random)
                    : KademliaID(random: &random)
                contacts.append(NodeContact(id: id, address: address))
            }
            return contacts
        }

        mutating func add(_ contacts: [NodeContact], listing nodes: [NodeContact] = []) {
            for contact in contacts {
                var response = KRPCResponse(sender: contact.id)
                response.nodes = nodes
                response.token = contact.address == BootstrapTests.router ? nil : [1]
                others[contact.address] = response
            }
        }

        mutating func addRouter(listing nodes: [NodeContact]) {
            add(contacts(0..<1, areValid: false).map(\.distant), listing: nodes)
            node.addBootstrap([BootstrapTests.router], at: BootstrapTests.start)
        }

        /// Looks up a target and writes to the nodes that the lookup selects.
        mutating func announce() {
            var actions: [DHTAction] = []
            _ = withCoreContext(at: BootstrapTests.start, random: &random, into: &actions) {
                node.findPeers(of: BootstrapTests.target, announcing: 7, &$0)
            }
            while !actions.isEmpty {
                guard case .send(let bytes, let target, _) = actions.removeFirst(),
                    let message = try? KRPCMessage(decoding: bytes),
                    case .query(let query) = message.body
                else { continue }
                queried.insert(target)
                if case .announcePeer = query.method { written.insert(target) }
                guard let response = others[target] else { continue }
                let reply = KRPCMessage(
                    transaction: message.transaction, body: .response(response),
                    isReadOnly: echoesReadOnly)
                withCoreContext(at: BootstrapTests.start, random: &random, into: &actions) {
                    node.receive(reply.encoded, from: target, &$0)
                }
            }
        }
    }

    @Test("A lookup reaches valid nodes through nodes that ignore BEP 42, and writes to the valid")
    func invalidIDsLeadToValidOnes() {
        var stage = Stage()
        let valid = stage.contacts(20..<28, areValid: true)
        let invalid = stage.contacts(1..<9, areValid: false)
        stage.add(valid)
        stage.add(invalid, listing: valid)
        stage.addRouter(listing: invalid)
        stage.announce()
        #expect(stage.written == Set(valid.map(\.address)))
    }

    @Test("Nodes that ignore BEP 42 serve if there are no others, and at most eight are kept")
    func invalidIDsAreALastResort() {
        var stage = Stage()
        let first = stage.contacts(1..<9, areValid: false).map(\.distant)
        let second = stage.contacts(20..<28, areValid: false)
        stage.add(first, listing: second)
        stage.add(second)
        stage.addRouter(listing: first)
        stage.announce()
        #expect(stage.written == Set(second.map(\.address)))
        #expect(stage.node.nodeCount == 8)
    }

    @Test("A node that responds with a freely chosen ID gains no place next to the target")
    func chosenIDGainsNothing() {
        var stage = Stage()
        let honest = stage.contacts(20..<28, areValid: true)
        let liar = stage.contacts(1..<2, areValid: true)
        stage.add(honest)
        stage.add(
            liar.map { NodeContact(id: BootstrapTests.target, address: $0.address) },
            listing: honest)
        stage.addRouter(listing: liar)
        stage.announce()
        #expect(stage.written == Set(honest.map(\.address)))
    }

    @Test("The router is queried even if a previous run left more contacts than a lookup holds")
    func staleContactsDoNotHideRouter() {
        var stage = Stage()
        stage.node.addBootstrap((100..<250).map(nodeAddress), areRouters: false, at: Self.start)
        stage.addRouter(listing: [])
        stage.announce()
        #expect(stage.queried.contains(Self.router))
    }

    @Test("A response that repeats the query's ro flag is accepted")
    func echoedReadOnlyFlag() {
        var stage = Stage()
        stage.echoesReadOnly = true
        let nodes = stage.contacts(1..<4, areValid: true)
        stage.add(nodes)
        stage.addRouter(listing: nodes)
        stage.announce()
        #expect(stage.node.nodeCount == 3)
    }
}

extension NodeContact {
    /// The same node with an ID far from the target.
    fileprivate var distant: NodeContact {
        let bytes = BootstrapTests.target.bytes.prefix(2).map { ~$0 } + id.bytes.dropFirst(2)
        return NodeContact(id: KademliaID(bytes) ?? id, address: address)
    }
}
