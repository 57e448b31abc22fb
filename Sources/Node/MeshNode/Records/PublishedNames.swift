import DNS
import Ledger
import MeshBase

/// The DNS records that members publish, within a memory budget.
///
/// A decoded record takes up to 100 times its size in the ledger, so only the records of authors
/// that fit the budget are kept decoded.
struct PublishedNames: Sendable {
    /// The budget for machines that are alive: about 14,000 records.
    static let presentBytes = 8 << 20
    /// The budget for all other machines. A token holder can create any number of them.
    static let absentBytes = 2 << 20

    /// The authors whose records did not fit at the last ``allocateBudget``.
    private(set) var overBudgetAuthors: Set<NodeID> = []
    /// The decoded size of every valid entry, by author and key.
    private var footprints: [NodeID: [String: Int]] = [:]
    private var decoded: [NodeID: [String: PublishedName]] = [:]

    /// Records the current content of a key, or `nil` if it was deleted.
    ///
    /// - Returns: whether the content may have changed.
    mutating func note(_ content: PublishedName?, at id: LedgerKey) -> Bool {
        let wasKnown = footprints[id.owner]?[id.key] != nil
        footprints[id.owner, default: [:]][id.key] = content?.footprint
        if footprints[id.owner]?.isEmpty == true { footprints[id.owner] = nil }
        guard content.map({ $0 != decoded[id.owner]?[id.key] }) ?? wasKnown else { return false }
        decoded[id.owner]?[id.key] = nil
        return true
    }

    /// Allocates the budget to the smallest authors first, and decodes their records.
    mutating func allocateBudget(
        from ledger: LedgerState, zone: DNSName, isPresent: (NodeID) -> Bool
    ) {
        let needs = footprints.map { (bytes: $0.value.values.reduce(0, +), author: $0.key) }
        var (present, absent) = (0, 0)
        var kept: [NodeID: [String: PublishedName]] = [:]
        overBudgetAuthors = []
        for (bytes, author) in needs.sorted(by: <) {
            let isAlive = isPresent(author)
            if isAlive { present += bytes } else { absent += bytes }
            if isAlive ? present <= Self.presentBytes : absent <= Self.absentBytes {
                kept[author] = content(of: author, in: ledger, zone: zone)
            } else {
                overBudgetAuthors.insert(author)
            }
        }
        decoded = kept
    }

    var authors: [NodeID] { footprints.keys.sorted() }

    /// The author's records that fit at the last ``allocateBudget`` and have not changed since, by key.
    subscript(author: NodeID) -> [String: PublishedName] { decoded[author] ?? [:] }

    /// Returns all records of `author` by key, regardless of the budget.
    func content(of author: NodeID, in ledger: LedgerState, zone: DNSName)
        -> [String: PublishedName]
    {
        var result = self[author]
        for (key, _) in footprints[author] ?? [:] where result[key] == nil {
            result[key] = ledger.entry(bucket: LedgerBucket.names, key: key, owner: author)
                .flatMap { PublishedName(key: key, value: $0.value, zone: zone) }
        }
        return result
    }
}
