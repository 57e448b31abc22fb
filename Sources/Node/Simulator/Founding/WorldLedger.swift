/// What a machine holds of the ledger: who said what under which key, the newest word of each.
struct WorldLedger {
    /// Shared by all ledgers that have it.
    final class Entry: Sendable {
        let owner: Int
        let key: String
        /// No two entries of a world have the same.
        let version: Int
        let value: [UInt8]

        init(owner: Int, key: String, version: Int, value: [UInt8]) {
            (self.owner, self.key, self.version, self.value) = (owner, key, version, value)
        }
    }

    /// Ascending by owner and key.
    private(set) var entries: [Entry] = []
    /// By version: whether that entry came before. Nearly all that gossip brings did.
    private var wasOffered: [Bool] = []

    /// Takes an entry if it is news.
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
