import MeshBase

/// A table entry with a timer.
protocol HasDeadline: Sendable {
    /// Mutating, so that reading it from a table does not copy the entry.
    var deadline: BootInstant? { mutating get }
}

/// A per-peer table that caches the earliest deadline, which is read for every datagram even with a
/// thousand peers.
struct PeerTable<Entry: HasDeadline> {
    private var entries: [NodeID: Entry] = [:]
    /// The deadlines of the entries that have one.
    private var deadlines: [NodeID: BootInstant] = [:]
    private(set) var deadline: BootInstant?

    var keys: Dictionary<NodeID, Entry>.Keys { entries.keys }
    var values: Dictionary<NodeID, Entry>.Values { entries.values }

    /// The number of entries with a deadline.
    var scheduledCount: Int { deadlines.count }

    subscript(node: NodeID) -> Entry? {
        get { entries[node] }
        // Modify in place: `set` would copy the entry on every change.
        _modify {
            defer { updateDeadline(of: node) }
            yield &entries[node]
        }
    }

    /// Accesses an entry in place, creating it if it is missing.
    subscript(node: NodeID, default fallback: @autoclosure () -> Entry) -> Entry {
        get { entries[node] ?? fallback() }
        _modify {
            defer { updateDeadline(of: node) }
            yield &entries[node, default: fallback()]
        }
    }

    func isDue(_ node: NodeID, at now: BootInstant) -> Bool {
        deadlines[node].map { $0 <= now } ?? false
    }

    /// Returns the peers whose deadline has passed, sorted.
    func due(at now: BootInstant) -> [NodeID] {
        guard let deadline, deadline <= now else { return [] }
        return deadlines.filter { $0.value <= now }.keys.sorted()
    }

    private mutating func updateDeadline(of node: NodeID) {
        let new = entries[node]?.deadline ?? nil
        let former = deadlines[node]
        guard new != former else { return }
        deadlines[node] = new
        if let new, deadline.map({ new < $0 }) ?? true {
            deadline = new
        } else if former == deadline {
            deadline = deadlines.values.min()
        }
        assert(deadline == deadlines.values.min())
    }
}

extension PeerTable: Sequence {
    func makeIterator() -> Dictionary<NodeID, Entry>.Iterator { entries.makeIterator() }
}
