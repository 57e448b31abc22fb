import MeshBase

// Any token holder can create unlimited identities and fill the ledger with their entries. Owners
// that were never seen alive are evicted to make room for live ones.

extension LedgerState {
    /// Records that `owner` was seen alive, so its entries can evict those of unseen owners.
    package mutating func markSeenAlive(_ owner: NodeID) {
        forgotten[owner] = nil
        if seenAlive.count == LedgerLimits.seenAliveOwners {
            seenAlive = seenAlive.filter { owners[$0] != nil }
        }
        guard seenAlive.count < LedgerLimits.seenAliveOwners else { return }
        seenAlive.insert(owner)
    }

    /// Records that a peer reported an unknown node as alive.
    package mutating func markReportedAlive(_ owner: NodeID) {
        forgotten[owner] = nil
        guard !reportedAlive.contains(owner) else { return }
        if reportedAlive.count == LedgerLimits.reportedAliveOwners { reportedAlive.removeFirst() }
        reportedAlive.append(owner)
    }

    /// Whether `owner` was seen alive, directly or according to a peer.
    package func isHeard(_ owner: NodeID) -> Bool {
        seenAlive.contains(owner) || reportedAlive.contains(owner)
    }

    /// Whether the ledger has room for `entry` in place of its previous version. A write that does
    /// not grow always fits.
    private func hasRoom(for entry: LedgerEntry, without freed: Usage = Usage()) -> Bool {
        let former = held(entry.id)?.entry
        let growth = entry.encodedCount - (former?.encodedCount ?? 0)
        guard former != nil || entryCount - freed.entries < LedgerLimits.entries else {
            return false
        }
        guard growth > 0 else { return true }
        return byteCount - freed.bytes + growth <= LedgerLimits.bytes
            && (!entry.isInUserBucket
                || userByteCount - freed.userBytes + growth <= LedgerLimits.userBytes)
    }

    private struct Usage {
        var entries = 0
        var bytes = 0
        var userBytes = 0
    }

    /// Returns the unseen owners to evict for `entry`, or `nil` if no room can be made. Forgotten
    /// owners go first, then the largest.
    ///
    /// A node that has not seen any owner cannot identify fake ones.
    func ownersToEvict(toFit entry: LedgerEntry) -> [NodeID]? {
        guard !hasRoom(for: entry) else { return [] }
        guard
            entry.owner == configuration.root || isHeard(entry.owner)
                || entry.owner == local && !seenAlive.isEmpty
        else { return nil }
        let unseen = order.filter {
            $0 != local && $0 != configuration.root && $0 != entry.owner && !isHeard($0)
        }.sorted { (owners[$0]?.byteCount ?? 0, $1) > (owners[$1]?.byteCount ?? 0, $0) }
        var freed = Usage()
        var leaving: [NodeID] = []
        for owner in unseen.filter(isForgotten) + unseen.filter({ !isForgotten($0) }) {
            guard let record = owners[owner] else { continue }
            leaving.append(owner)
            freed.entries += record.entries.count
            freed.bytes += record.byteCount
            freed.userBytes += record.entries.lazy.filter(\.entry.isInUserBucket)
                .reduce(0) { $0 + $1.entry.encodedCount }
            if hasRoom(for: entry, without: freed) { return leaving }
        }
        return nil
    }

    /// Adds an entry to the totals, or subtracts it if `sign` is -1.
    mutating func count(_ entry: LedgerEntry, _ sign: Int, in record: inout OwnerRecord) {
        let bytes = sign * entry.encodedCount
        record.byteCount += bytes
        byteCount += bytes
        entryCount += sign
        if entry.isInUserBucket { userByteCount += bytes }
    }

    /// Removes all entries of `owner`.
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
