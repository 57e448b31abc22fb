import Cryptography
import MeshBase

/// All that the ledger holds of one owner.
struct OwnerRecord: Sendable {
    /// Sorted by id. They are few and large: a dictionary of seven takes 2.6 times the memory.
    private(set) var entries: [StoredEntry] = []
    /// Encoded bytes of the entries.
    var byteCount = 0
    /// Over the sorted hashes of the entries.
    var digest = Bytes32.zero
    var writes = RateLimit()

    subscript(id: LedgerKey) -> StoredEntry? {
        entries.first { $0.entry.id == id }
    }

    /// Puts `stored` in its place, and returns the write that had its id.
    mutating func update(with stored: StoredEntry) -> StoredEntry? {
        let previous = remove(stored.entry.id)
        let index = entries.firstIndex { stored.entry.id < $0.entry.id } ?? entries.count
        // Left to itself the array would double.
        entries.reserveCapacity(entries.count + 1)
        entries.insert(stored, at: index)
        return previous
    }

    @discardableResult
    mutating func remove(_ id: LedgerKey) -> StoredEntry? {
        entries.firstIndex { $0.entry.id == id }.map { entries.remove(at: $0) }
    }

    mutating func refreshDigest() {
        digest = sha256(entries.map(\.hash).sorted().flatMap(\.bytes))
    }
}

struct StoredEntry: Sendable {
    let entry: LedgerEntry
    /// SHA-256 of the encoding.
    let hash: Bytes32

    init(_ entry: LedgerEntry) {
        self.entry = entry
        hash = sha256(entry.encode())
    }

    /// Whether this write replaces `other`. Two writes with one version exist only when a machine
    /// was cloned; the hash then picks the same one everywhere.
    func supersedes(_ other: StoredEntry) -> Bool {
        (entry.version, hash) > (other.entry.version, other.hash)
    }
}
