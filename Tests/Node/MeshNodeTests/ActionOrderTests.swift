import MeshBase
import MeshNode
import NetAddress
import Simulator
import Testing

/// Two nodes that have never connected, and every action list that they return.
private struct Pair {
    var nodes: [Node]
    var now: Now
    private(set) var lists: [[NodeAction]] = []
    private let endpoints = [1, 2].map { SocketAddress(ip: .v4(0xC0A8_0100 + $0), port: 51_820) }

    init() throws {
        let world = Simulation(options: SimulationOptions(seed: 21, machines: 2))
        world.split([0])
        world.run(until: world.now + .seconds(5))
        nodes = [try #require(world.node(of: 0)), try #require(world.node(of: 1))]
        now = world.clock(of: 0)
    }

    mutating func feed(_ input: NodeInput, to index: Int) {
        var waiting = [(index, input)]
        while let (index, input) = waiting.popLast() {
            var actions: [NodeAction] = []
            nodes[index].receive(input, at: now, into: &actions)
            lists.append(actions)
            for case .send(let datagram, let target) in actions where target == endpoints[1 - index]
            {
                // Packet threads would decrypt these.
                guard datagram.first != 4 else { continue }
                waiting.insert((1 - index, .datagram(datagram, from: endpoints[index])), at: 0)
            }
        }
    }

    /// Gives one node the other's address and runs both for a second.
    mutating func meet() {
        feed(.candidates([endpoints[1]]), to: 0)
        for _ in 0..<20 {
            now.boot = now.boot + .milliseconds(50)
            for index in 0...1 { feed(.timeout, to: index) }
        }
    }
}

/// A node returns actions in the order in which they must take effect, across all its components.
@Suite("Order of actions")
struct ActionOrderTests {
    @Test("A handshake's timestamp is reserved before the handshake is sent")
    func timestamp() throws {
        var pair = try Pair()
        pair.meet()
        let all = pair.lists.joined()
        let initiation = try #require(all.firstIndex { $0.isSend(of: [1, 5]) })
        let reservation = all.firstIndex {
            if case .persist(.timestamp) = $0 { true } else { false }
        }
        #expect(try #require(reservation) < initiation)
    }

    @Test("A session is in the forwarding table before its handshake response is sent")
    func session() throws {
        var pair = try Pair()
        pair.meet()
        let answers = pair.lists.filter { list in list.contains { $0.isSend(of: [2, 6]) } }
        #expect(!answers.isEmpty)
        for list in answers {
            let change = list.firstIndex {
                if case .forwardingChanged = $0 { true } else { false }
            }
            let answer = try #require(list.firstIndex { $0.isSend(of: [2, 6]) })
            #expect(try #require(change) < answer)
        }
    }

    @Test("Responding to a handshake changes only that member's tunnel")
    func tunnelOnly() throws {
        var pair = try Pair()
        pair.meet()
        let list = try #require(
            pair.lists.first { list in list.contains { $0.isSend(of: [2, 6]) } })
        let changes = list.compactMap { action -> ForwardingChange? in
            if case .forwardingChanged(let change) = action { change } else { nil }
        }
        let ids = pair.nodes.map(\.configuration.identity.node)
        #expect(ids.contains { changes == [.tunnels([$0])] })
    }

    @Test("A ledger entry is persisted before it is sent to any member")
    func entry() throws {
        let world = Simulation(options: SimulationOptions(seed: 22, machines: 3))
        try #require(world.run(until: world.now + .seconds(30)) { $0.isFullyConnected })
        var node = try #require(world.node(of: 0))
        var actions: [NodeAction] = []
        try node.perform(at: world.clock(of: 0), into: &actions) {
            try $0.records.put(bucket: "users", key: "key", value: [1], &$0.context)
        }
        let write = actions.firstIndex {
            if case .persist(.ledgerEntry) = $0 { true } else { false }
        }
        let rumor = actions.firstIndex { $0.isSend(of: [4]) }
        #expect(try #require(write) < #require(rumor))
    }
}

extension NodeAction {
    /// Whether this action sends a datagram whose first byte is one of `types`.
    fileprivate func isSend(of types: [UInt8]) -> Bool {
        guard case .send(let datagram, _) = self, let type = datagram.first else { return false }
        return types.contains(type)
    }
}
