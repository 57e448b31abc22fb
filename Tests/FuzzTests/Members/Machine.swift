import Bootstrap
import Leases
import MeshBase
import MeshNode

/// A node with a fake clock and disk. Its outgoing datagrams are discarded.
struct Machine {
    /// The most actions one input may cause: a frame to each member, plus storage and logging.
    private static let actionLimit = 2_000

    private(set) var node: Node
    var now: Now
    private var disk: RestoredState
    private var random = SeededGenerator(seed: 1)

    init(_ node: Node, disk: RestoredState, at now: Now) {
        (self.node, self.disk, self.now) = (node, disk, now)
    }

    @discardableResult
    mutating func receive(_ input: NodeInput) -> [NodeAction] {
        perform { $0.receive(input, at: $1, into: &$2) }
    }

    /// Advances the clock and runs the timers. A timer that stays due would make the control thread
    /// spin.
    mutating func pass(_ time: Duration) {
        now.boot = now.boot + time
        for _ in 0..<100 {
            receive(.timeout)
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

    /// Reads the state that the API exposes.
    func report() {
        _ = (node.status(at: now.boot), node.guestStatus(at: now.boot))
        _ = (node.findings.warnings, node.roster(at: now.boot).findings)
    }

    /// Checks that the stored votes decode. A node that cannot read them after a restart never
    /// votes again.
    func checkRecords() {
        do {
            _ = try disk.bootstrapping.map { try BootstrapRecord(decoding: $0) }
            _ = try disk.leases.map { try LeaseRecord(decoding: $0) }
        } catch {
            preconditionFailure("the node stored votes that it cannot read: \(error)")
        }
    }

    mutating func request(_ request: (inout Node) -> Void) {
        perform { $0.perform(at: $1, into: &$2, request) }
    }

    /// - Returns: the resulting actions, after applying those that write to the disk.
    @discardableResult
    mutating func perform(_ request: (inout Node, Now, inout [NodeAction]) -> Void) -> [NodeAction]
    {
        var actions: [NodeAction] = []
        request(&node, now, &actions)
        precondition(actions.count <= Self.actionLimit, "\(actions.count) actions for one input")
        for case .persist(let record) in actions {
            switch record {
            case .bootstrapping(let bytes): disk.bootstrapping = bytes
            case .leases(let bytes): disk.leases = bytes
            case .leaseVoters(let bytes): disk.leaseVoters = bytes
            case .ledgerEntry(let bytes): disk.ledgerEntries.append(bytes)
            case .ledgerShrank: disk.ledgerEntries = Array(node.records.ledger.encodedEntries)
            case .peerCache(let bytes): disk.peerCache = bytes
            case .dhtContacts(let bytes): disk.dhtContacts = bytes
            case .firstContacts(let bytes): disk.firstContacts = bytes
            case .adminLog, .discoverySecret: disk.adminLog = node.adminLog
            case .certificate, .timestamp, .protection: break
            }
        }
        return actions
    }
}
