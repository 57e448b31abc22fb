import MeshBase

// Whoever holds the token can sign any number of identities and fill the ledger in their names. Those
// that nobody ever heard make room for machines that are there.

extension LedgerState {
    /// The machine is there: its entries take the room of those of unheard ones.
    package mutating func noteHeard(_ owner: NodeID) {
        if heard.count == LedgerLimits.heardOwners { heard = heard.filter { owners[$0] != nil } }
        guard heard.count < LedgerLimits.heardOwners else { return }
        heard.insert(owner)
    }

    /// Somebody says that a machine is there of which this node knows nothing yet.
    package mutating func noteNamed(_ owner: NodeID) {
        guard !named.contains(owner) else { return }
        if named.count == LedgerLimits.namedOwners { named.removeFirst() }
        named.append(owner)
    }

    /// Whether somebody heard the machine, as far as this node was told.
    package func isHeard(_ owner: NodeID) -> Bool {
        heard.contains(owner) || named.contains(owner)
    }

    /// Whether the ledger as a whole has room for `entry` in the place of its former write. What
    /// shrinks always has.
    private func hasRoom(for entry: LedgerEntry, without freed: Room = Room()) -> Bool {
        let former = held(entry.id)?.entry
        let growth = entry.encodedCount - (former?.encodedCount ?? 0)
        guard former != nil || entryCount - freed.entries < LedgerLimits.entries else {
            return false
        }
        guard growth > 0 else { return true }
        return byteCount - freed.bytes + growth <= LedgerLimits.bytes
            && (!entry.isUsers
                || userByteCount - freed.userBytes + growth <= LedgerLimits.userBytes)
    }

    private struct Room {
        var entries = 0
        var bytes = 0
        var userBytes = 0
    }

    /// The owners that have to go for `entry`, those with the most bytes first; `nil` when there is no
    /// room for it.
    ///
    /// Without having heard anybody a node cannot tell who was made up.
    func unheardOwners(inTheWayOf entry: LedgerEntry) -> [NodeID]? {
        guard !hasRoom(for: entry) else { return [] }
        guard
            entry.owner == configuration.root || isHeard(entry.owner)
                || entry.owner == local && !heard.isEmpty
        else { return nil }
        let unheard = order.filter {
            $0 != local && $0 != configuration.root && $0 != entry.owner && !isHeard($0)
        }.sorted { (owners[$0]?.byteCount ?? 0, $1) > (owners[$1]?.byteCount ?? 0, $0) }
        var freed = Room()
        var leaving: [NodeID] = []
        for owner in unheard {
            guard let record = owners[owner] else { continue }
            leaving.append(owner)
            freed.entries += record.entries.count
            freed.bytes += record.byteCount
            freed.userBytes += record.entries.lazy.filter(\.entry.isUsers)
                .reduce(0) { $0 + $1.entry.encodedCount }
            if hasRoom(for: entry, without: freed) { return leaving }
        }
        return nil
    }

    /// Counts an entry in, or out with `sign` -1.
    mutating func count(_ entry: LedgerEntry, _ sign: Int, in record: inout OwnerRecord) {
        let bytes = sign * entry.encodedCount
        record.byteCount += bytes
        byteCount += bytes
        entryCount += sign
        if entry.isUsers { userByteCount += bytes }
    }

    /// Lets go of everything that `owner` wrote.
    mutating func forget(_ owner: NodeID, into actions: inout [LedgerAction]) {
        guard var record = owners.removeValue(forKey: owner) else { return }
        for stored in record.entries {
            count(stored.entry, -1, in: &record)
            actions.append(.erase(stored.entry.id))
        }
        order.removeAll { $0 == owner }
        cachedRoot = nil
    }
}
