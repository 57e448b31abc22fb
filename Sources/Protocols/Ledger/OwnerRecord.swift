import Cryptography
import MeshBase

/// The ledger's state for one owner.
struct OwnerRecord: Sendable {
    /// Sorted by ID. Entries are few and large, and a dictionary of seven would use 2.6 times the
    /// memory.
    private(set) var entries: [StoredEntry] = []
    /// Encoded bytes of the entries.
    var byteCount = 0
    /// The hash of the sorted entry hashes.
    var digest = Bytes32.zero
    var writes = RateLimit()

    subscript(id: LedgerKey) -> StoredEntry? {
        entries.first { $0.entry.id == id }
    }

    /// Inserts `stored` and returns the entry that it replaced.
    mutating func update(with stored: StoredEntry) -> StoredEntry? {
        let previous = remove(stored.entry.id)
        let index = entries.firstIndex { stored.entry.id < $0.entry.id } ?? entries.count
        // Grow by one instead of doubling.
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

    /// Whether this write supersedes `other`. Equal versions occur only if a machine was cloned,
    /// and the hash then breaks the tie.
    func supersedes(_ other: StoredEntry) -> Bool {
        (entry.version, hash) > (other.entry.version, other.hash)
    }
}
