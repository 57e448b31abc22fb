/// A machine's simplified ledger: the latest entry for each owner and key.
struct SimulatedLedger {
    /// An immutable entry, shared between ledgers.
    final class Entry: Sendable {
        let owner: Int
        let key: String
        /// Unique within a simulation.
        let version: Int
        let value: [UInt8]

        init(owner: Int, key: String, version: Int, value: [UInt8]) {
            (self.owner, self.key, self.version, self.value) = (owner, key, version, value)
        }
    }

    /// Sorted by owner and key.
    private(set) var entries: [Entry] = []
    /// Whether each version has been seen before, as nearly all gossiped entries have.
    private var wasOffered: [Bool] = []

    /// Stores an entry if it is new. Returns whether it was stored.
    mutating func take(_ entry: Entry) -> Bool {
        while wasOffered.count <= entry.version { wasOffered.append(false) }
        guard !wasOffered[entry.version] else { return false }
        wasOffered[entry.version] = true
        let next = entries.firstIndex { ($0.owner, $0.key) >= (entry.owner, entry.key) }
        if let next, entries[next].owner == entry.owner, entries[next].key == entry.key {
            guard entries[next].version < entry.version else { return false }
            entries[next] = entry
        } else {
            entries.insert(entry, at: next ?? entries.endIndex)
        }
        return true
    }
}
