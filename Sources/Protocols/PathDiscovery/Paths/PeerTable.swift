import MeshBase

/// An entry of a table that has to be handled at a certain time.
protocol HasDeadline: Sendable {
    /// Mutating, so that a look into a table copies nothing.
    var deadline: BootInstant? { mutating get }
}

/// A table with an entry for each of many peers, and the earliest deadline among them: that is read with
/// every datagram, and there may be a thousand peers.
struct PeerTable<Entry: HasDeadline> {
    private var entries: [NodeID: Entry] = [:]
    /// Of the entries that have one.
    private var deadlines: [NodeID: BootInstant] = [:]
    private(set) var deadline: BootInstant?

    var keys: Dictionary<NodeID, Entry>.Keys { entries.keys }
    var values: Dictionary<NodeID, Entry>.Values { entries.values }

    subscript(node: NodeID) -> Entry? {
        get { entries[node] }
        // In place: with `set` every change would copy the entry.
        _modify {
            defer { updateDeadline(of: node) }
            yield &entries[node]
        }
    }

    /// In place, too; an entry that is missing is made.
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

    /// The peers whose deadline has come, sorted.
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
