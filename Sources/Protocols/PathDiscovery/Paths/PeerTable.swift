import MeshBase

/// A table entry with a timer.
protocol HasDeadline: Sendable {
    /// Mutating, so that reading it from a table does not copy the entry.
    var deadline: BootInstant? { mutating get }
}

/// A per-peer table that caches the earliest deadline, which is read for every datagram even with a
/// thousand peers. The entries are in arrays, so that a change hashes its key only once.
struct PeerTable<Entry: HasDeadline> {
    private var slots: [NodeID: Int] = [:]
    private(set) var keys: [NodeID] = []
    /// An element is `nil` only while it is being modified.
    private var entries: [Entry?] = []
    private var deadlines: [BootInstant?] = []
    private(set) var deadline: BootInstant?
    /// The number of entries with a deadline.
    private(set) var scheduledCount: Int = 0

    var values: some Sequence<Entry> { lazy.map { $0.value } }

    subscript(node: NodeID) -> Entry? {
        get { slots[node].flatMap { entries[$0] } }
        // Modify in place: `set` would copy the entry on every change.
        _modify {
            let slot = slots[node] ?? addSlot(for: node)
            defer { update(slot) }
            yield &entries[slot]
        }
    }

    /// Accesses an entry in place, creating it if it is missing.
    subscript(node: NodeID, default fallback: @autoclosure () -> Entry) -> Entry {
        get { self[node] ?? fallback() }
        _modify {
            let slot = slots[node] ?? addSlot(for: node)
            var entry = entries[slot].take() ?? fallback()
            defer {
                entries[slot] = entry
                update(slot)
            }
            yield &entry
        }
    }

    func isDue(_ node: NodeID, at now: BootInstant) -> Bool {
        slots[node].flatMap { deadlines[$0] }.map { $0 <= now } ?? false
    }

    /// Returns the peers whose deadline has passed, sorted.
    func due(at now: BootInstant) -> [NodeID] {
        guard let deadline, deadline <= now else { return [] }
        return keys.indices.compactMap { deadlines[$0] ?? .distantFuture <= now ? keys[$0] : nil }
            .sorted()
    }

    private mutating func addSlot(for node: NodeID) -> Int {
        slots[node] = keys.count
        keys.append(node)
        entries.append(nil)
        deadlines.append(nil)
        return keys.count - 1
    }

    private mutating func update(_ slot: Int) {
        let (former, new) = (deadlines[slot], entries[slot]?.deadline ?? nil)
        if new != former {
            deadlines[slot] = new
            scheduledCount += (new == nil ? 0 : 1) - (former == nil ? 0 : 1)
            deadline = former == deadline ? deadlines.reduce(nil, earlier) : earlier(deadline, new)
        }
        guard entries[slot] == nil else { return }
        let last = keys.count - 1
        slots[keys[last]] = slot
        slots[keys[slot]] = nil
        (keys[slot], entries[slot], deadlines[slot]) = (keys[last], entries[last], deadlines[last])
        keys.removeLast()
        entries.removeLast()
        deadlines.removeLast()
    }
}

extension PeerTable: Sequence {
    struct Iterator: IteratorProtocol {
        fileprivate var keys: IndexingIterator<[NodeID]>
        fileprivate var entries: IndexingIterator<[Entry?]>

        mutating func next() -> (key: NodeID, value: Entry)? {
            guard let key = keys.next(), let entry = entries.next() ?? nil else { return nil }
            return (key, entry)
        }
    }

    func makeIterator() -> Iterator {
        Iterator(keys: keys.makeIterator(), entries: entries.makeIterator())
    }
}
