import CoreInputs
import Membership
import MeshBase

/// A mesh of ``SwimInstance`` values on a virtual network with 20 ms one-way delay, jitter and
/// loss.
struct SwimNetwork {
    struct Packet {
        let due: BootInstant
        let order: Int
        let from: Int
        let to: Int
        let bytes: [UInt8]
    }

    struct Change: Hashable {
        let at: BootInstant
        let observer: Int
        let subject: Int
        let state: MemberState
    }

    let ids: [NodeID]
    private(set) var nodes: [SwimInstance]
    var running: Set<Int> { didSet { sortedRunning = running.sorted() } }
    private var sortedRunning: [Int]
    private var deadlines: [BootInstant?]
    var now = BootInstant(nanoseconds: 1_000_000_000)
    var random: SeededGenerator
    var loss = 0.0
    /// Each node's partition. Nodes in different groups cannot communicate.
    var group: [Int]
    /// Two nodes whose link is dead in both directions.
    var cut: [Int] = []
    /// A node that receives probes, but no rumors.
    var dropsRumorsTo: Int?
    var inFlight: [Packet] = []
    var sent = 0
    var sentBytes = 0
    var longest = 0
    var changes: [Change] = []
    /// Each prober and target for which only an indirect probe succeeded.
    var indirectlyReached: Set<[Int]> = []
    var drops: [SwimDropReason] = []
    private let index: [NodeID: Int]
    private let critical: Set<Int>

    init(count: Int, seed: UInt64, acquainted: Bool = true, critical: Set<Int> = []) {
        var generator = SeededGenerator(seed: seed)
        let ids = (0..<count).map { _ in NodeID(generator.bytes32()) }
        self.ids = ids
        let start = now
        nodes = ids.map { SwimInstance(local: $0, at: start) }
        running = Set(0..<count)
        sortedRunning = Array(0..<count)
        deadlines = nodes.map(\.deadline)
        group = Array(repeating: 0, count: count)
        index = Dictionary(uniqueKeysWithValues: ids.enumerated().map { ($1, $0) })
        random = generator
        self.critical = critical
        for node in 0..<count { restart(node) }
        if acquainted {
            for observer in 0..<count {
                for subject in 0..<count where subject != observer {
                    input(observer) { node, context in
                        node.heard(from: ids[subject], &context)
                    }
                }
            }
            changes = []
        }
    }

    /// Gives a node an empty table, and the neighbors that it would have in a real mesh.
    mutating func restart(_ node: Int) {
        let others = ids.filter { $0 != ids[node] }.sorted()
        nodes[node] = SwimInstance(local: ids[node], at: now)
        for other in others {
            nodes[node].admit(other)
            nodes[node].noteIntroduction(of: other)
        }
        let targets = SessionGraph.ringNeighbors(of: ids[node], in: others).union(
            others.filter { SessionGraph.areLinkedByHash(ids[node], $0, members: ids.count) })
        nodes[node].setProbePlan(
            ProbePlan(targets: targets, critical: targets.intersection(critical.map { ids[$0] })),
            at: now)
        deadlines[node] = nodes[node].deadline
    }

    /// Lets two nodes exchange a packet, and makes them neighbors.
    mutating func connect(_ first: Int, _ second: Int) {
        for (node, peer) in [(first, ids[second]), (second, ids[first])] {
            input(node) { swim, context in
                var plan = swim.plan
                plan.targets.insert(peer)
                swim.setProbePlan(plan, at: context.now)
                swim.heard(from: peer, &context)
            }
        }
    }

    mutating func input(
        _ node: Int, _ body: (inout SwimInstance, inout SwimContext) -> Void
    ) {
        var actions: [SwimAction] = []
        withCoreContext(at: now, random: &random, into: &actions) { body(&nodes[node], &$0) }
        deadlines[node] = nodes[node].deadline
        perform(actions, of: node)
    }

    private mutating func perform(_ actions: [SwimAction], of node: Int) {
        for action in actions {
            switch action {
            case .send(let target, let bytes):
                sent += 1
                sentBytes += bytes.count
                longest = max(longest, bytes.count)
                let delay = random.duration(in: .milliseconds(20)...(.milliseconds(35)))
                guard let receiver = index[target], Double.random(in: 0..<1, using: &random) >= loss
                else { continue }
                inFlight.append(
                    Packet(due: now + delay, order: sent, from: node, to: receiver, bytes: bytes))
            case .memberChanged(let subject, let state):
                guard let subject = index[subject] else { continue }
                changes.append(Change(at: now, observer: node, subject: subject, state: state))
            case .reachedIndirectly(let target):
                if let target = index[target] { indirectlyReached.insert([node, target]) }
            case .dropped(let reason):
                drops.append(reason)
            }
        }
    }

    /// Runs the mesh for `duration` of virtual time.
    mutating func run(for duration: Duration, until done: (SwimNetwork) -> Bool = { _ in false }) {
        let end = now + duration
        while !done(self) {
            let packet = inFlight.indices.min {
                (inFlight[$0].due, inFlight[$0].order) < (inFlight[$1].due, inFlight[$1].order)
            }
            var timer: (due: BootInstant, node: Int)?
            for node in sortedRunning {
                guard let due = deadlines[node] else { continue }
                if due < (timer?.due ?? .distantFuture) { timer = (due, node) }
            }
            if let packet, inFlight[packet].due <= timer?.due ?? .distantFuture,
                inFlight[packet].due <= end
            {
                let arrived = inFlight.remove(at: packet)
                now = max(now, arrived.due)
                guard running.contains(arrived.to), group[arrived.from] == group[arrived.to],
                    !(cut.contains(arrived.from) && cut.contains(arrived.to))
                else { continue }
                let from = ids[arrived.from]
                var bytes = arrived.bytes
                if arrived.to == dropsRumorsTo,
                    var message = try? SwimMessage(decoding: bytes, sender: from)
                {
                    message.rumors = []
                    bytes = message.encode()
                }
                input(arrived.to) { $0.receive(bytes, from: from, &$1) }
            } else if let timer, timer.due <= end {
                now = max(now, timer.due)
                input(timer.node) { $0.timeout(&$1) }
                _ = random.next()
            } else {
                break
            }
        }
        if !done(self) { now = max(now, end) }
    }

    func allObservers(_ observers: some Sequence<Int>, sees subject: Int, as state: MemberState)
        -> Bool
    {
        observers.allSatisfy {
            $0 == subject || nodes[$0].state(of: ids[subject]) == state
        }
    }
}

/// Prints the most recent state changes when an expectation fails.
extension SwimNetwork: CustomStringConvertible, CustomReflectable {
    var description: String {
        let news = changes.suffix(40).map {
            "\($0.at) \($0.observer): \($0.subject) is \($0.state)"
        }
        return "at \(now) " + news.joined(separator: ", ")
    }

    var customMirror: Mirror { Mirror(self, children: []) }
}
