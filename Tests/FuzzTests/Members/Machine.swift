import Consensus
import MeshBase
import MeshNode

/// A node with its clock and its disk; what it sends is lost.
struct Machine {
    /// One input causes no more than this: a frame to each member, and what is stored and logged of it.
    private static let actionLimit = 2_000

    private(set) var node: Node
    var now: Now
    private var disk: RestoredState
    private var random = SeededGenerator(seed: 1)

    init(_ node: Node, disk: RestoredState, at now: Now) {
        (self.node, self.disk, self.now) = (node, disk, now)
    }

    @discardableResult
    mutating func hear(_ input: NodeInput) -> [NodeAction] {
        perform { $0.receive(input, at: $1, into: &$2) }
    }

    /// Moves the clock and runs the timers, which must not stay due: the control thread would spin.
    mutating func pass(_ time: Duration) {
        now.boot = now.boot + time
        for _ in 0..<100 {
            hear(.timeout)
            guard let deadline = node.deadline, deadline <= now.boot else { return }
        }
        preconditionFailure("a deadline stays in the past")
    }

    mutating func restart() {
        let (disk, seed) = (disk, random.bytes32())
        perform { node, now, actions in
            node = Node(
                configuration: node.configuration, restored: disk, seed: seed, at: now,
                into: &actions)
        }
        pass(.milliseconds(100))
    }

    /// Reads what the API reads.
    func report() {
        _ = (node.status(at: now.boot), node.guestStatus(at: now.boot))
        _ = (node.warnings, node.clusterFindings(at: now.boot))
    }

    /// A node that cannot read its votes at its next start never votes again.
    func checkRecords() {
        do {
            _ = try disk.founding.map { try FoundingRecord(decoding: $0) }
            _ = try disk.leases.map { try LeaseRecord(decoding: $0) }
        } catch {
            preconditionFailure("the node stored votes that it cannot read: \(error)")
        }
    }

    /// - Returns: the actions of the request, of which those for the disk are carried out.
    @discardableResult
    mutating func perform(_ request: (inout Node, Now, inout [NodeAction]) -> Void) -> [NodeAction]
    {
        var actions: [NodeAction] = []
        request(&node, now, &actions)
        precondition(actions.count <= Self.actionLimit, "\(actions.count) actions for one input")
        for case .persist(let record) in actions {
            switch record {
            case .founding(let bytes): disk.founding = bytes
            case .leases(let bytes): disk.leases = bytes
            case .leaseVoters(let bytes): disk.leaseVoters = bytes
            case .ledgerEntry(let bytes): disk.ledgerEntries.append(bytes)
            case .ledgerShrank: disk.ledgerEntries = Array(node.durableLedgerEntries)
            case .peerCache(let bytes): disk.peerCache = bytes
            case .dhtContacts(let bytes): disk.dhtContacts = bytes
            case .certificate, .timestamp: break
            }
        }
        return actions
    }
}
