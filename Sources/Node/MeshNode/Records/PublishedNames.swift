import DNS
import Ledger
import MeshBase

/// What members publish in the zone, as far as there is room for it.
///
/// A record takes up to a hundred times the bytes of its line in the ledger, so only those of authors
/// with room are kept decoded.
struct PublishedNames: Sendable {
    /// Memory for the records of machines that are alive: some 14,000 records.
    static let presentBytes = 8 << 20
    /// The same for all others; a token makes up any number of them.
    static let absentBytes = 2 << 20

    /// Authors for whose records there was no room at the last ``allot``.
    private(set) var leftOut: Set<NodeID> = []
    /// Of every readable entry, by author and key.
    private var footprints: [NodeID: [String: Int]] = [:]
    private var decoded: [NodeID: [String: PublishedName]] = [:]

    /// Notes what stands under a key now; `nil` for nothing.
    ///
    /// - Returns: whether that may be a change.
    mutating func note(_ content: PublishedName?, at id: LedgerKey) -> Bool {
        let wasKnown = footprints[id.owner]?[id.key] != nil
        footprints[id.owner, default: [:]][id.key] = content?.footprint
        if footprints[id.owner]?.isEmpty == true { footprints[id.owner] = nil }
        guard content.map({ $0 != decoded[id.owner]?[id.key] }) ?? wasKnown else { return false }
        decoded[id.owner]?[id.key] = nil
        return true
    }

    /// Gives room to the authors that need least, and decodes what they publish.
    mutating func allot(from ledger: LedgerState, zone: DNSName, isPresent: (NodeID) -> Bool) {
        let needs = footprints.map { (bytes: $0.value.values.reduce(0, +), author: $0.key) }
        var (present, absent) = (0, 0)
        var kept: [NodeID: [String: PublishedName]] = [:]
        leftOut = []
        for (bytes, author) in needs.sorted(by: <) {
            let isAlive = isPresent(author)
            if isAlive { present += bytes } else { absent += bytes }
            if isAlive ? present <= Self.presentBytes : absent <= Self.absentBytes {
                kept[author] = content(of: author, in: ledger, zone: zone)
            } else {
                leftOut.insert(author)
            }
        }
        decoded = kept
    }

    var authors: [NodeID] { footprints.keys.sorted() }

    /// What had room at the last ``allot`` and is unchanged since, by key.
    subscript(author: NodeID) -> [String: PublishedName] { decoded[author] ?? [:] }

    /// All that `author` publishes, with room or without, by key.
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
