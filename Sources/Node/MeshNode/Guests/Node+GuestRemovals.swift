import Cryptography
import Ledger
import MeshBase

/// Keeps removed guests removed.
///
/// 1. The member that removes a guest writes a removal under the guest's key.
/// 2. The member that added the guest sees the removal and deletes its own entry.
/// 3. The removal can disappear before step 2, for example when its writer is revoked. Every member
///    that has seen the removal then adds it to its own list.
extension Node {
    /// Removals that a member keeps after step 2: a machine that was offline for a long time may still
    /// bring the old entry.
    private static let keptRemovals = 16
    /// More than the guests of a mesh. The list takes 2 KiB of one entry.
    private static let inheritedRemovalLimit = 256
    /// Entries that stay free for the datastore and for users.
    private static let spareEntries = 8

    /// Writes the entries that remove `guest`.
    mutating func recordRemoval(of guest: StaticPublicKey) throws(LedgerWriteError) {
        if guests.book.hosts[guest] == [id] {
            try records.delete(bucket: GuestEntry.bucket, key: GuestEntry.key(of: guest), &context)
        } else {
            deleteOldRemovals()
            try putRemoval(of: guest)
        }
    }

    /// Performs steps 2 and 3. Does nothing when the ledger already has what they would write.
    mutating func recordGuestRemovals() {
        let book = guests.book
        guard !book.removed.isEmpty else { return }
        let pending = book.hosts.keys.filter(book.isRemoved).sorted()
        guard !pending.isEmpty else { return }
        for key in pending where book.hosts[key]?.contains(id) == true {
            let name = GuestEntry.key(of: key)
            let own = records.ledger.entry(bucket: GuestEntry.bucket, key: name, owner: id)
            guard own?.removedGuest == nil else { continue }
            try? records.delete(bucket: GuestEntry.bucket, key: name, &context)
        }
        let entries = records.ledger.entries(bucket: GuestEntry.bucket)
        let addedByOthers = pending.filter { book.hosts[$0] != [id] }
        let recorded = GuestTable.removals(in: entries)
        inheritRemovals(addedByOthers.map(GuestEntry.handle).filter { !recorded.contains($0) })
        repeatRemovalsForOlderMembers(addedByOthers, in: entries)
    }

    private mutating func inheritRemovals(_ handles: [UInt64]) {
        guard !handles.isEmpty else { return }
        let entry = records.ledger.entry(
            bucket: GuestEntry.bucket, key: GuestEntry.removedKey, owner: id)
        let former = GuestEntry.removed(decoding: entry?.value ?? [])
        let added = guests.book.addedHandles
        let pending = (former.filter(added.contains) + handles).prefix(Node.inheritedRemovalLimit)
        let done = former.filter { !added.contains($0) }.suffix(Node.keptRemovals)
        records.publish(
            bucket: GuestEntry.bucket, key: GuestEntry.removedKey,
            value: GuestEntry.encode(removed: Array(done) + Array(pending)), &context)
    }

    /// Older releases read no lists, so they need a removal under each guest's key. Each takes one of this
    /// member's entries, so it writes only a few and leaves room for other entries.
    private mutating func repeatRemovalsForOlderMembers(
        _ keys: [StaticPublicKey], in entries: [LedgerEntry]
    ) {
        let missing = Set(keys).subtracting(entries.compactMap(\.removedGuest))
        guard !missing.isEmpty, members.values.contains(where: { $0.facts.release == .knowsGuests })
        else { return }
        deleteOldRemovals()
        let written = entries.count { $0.owner == id && $0.removedGuest.map(keys.contains) == true }
        let used = records.ledger.allEntries.count { $0.owner == id && !$0.isTombstone }
        let room = min(
            Node.keptRemovals - written, LedgerLimits.entriesPerOwner - Node.spareEntries - used)
        for key in missing.sorted().prefix(max(0, room)) { try? putRemoval(of: key) }
    }

    private mutating func putRemoval(of guest: StaticPublicKey) throws(LedgerWriteError) {
        try records.put(
            bucket: GuestEntry.bucket, key: GuestEntry.key(of: guest),
            value: GuestEntry.removed.encoded, &context)
    }

    /// Makes room for another removal by deleting the oldest ones whose step 2 is complete.
    private mutating func deleteOldRemovals() {
        let hosts = guests.book.hosts
        let done = records.ledger.entries(bucket: GuestEntry.bucket).filter { entry in
            entry.owner == id && entry.removedGuest.map { hosts[$0] == nil } == true
        }.sorted { $0.version < $1.version }
        for entry in done.dropLast(Node.keptRemovals) {
            try? records.delete(bucket: entry.bucket, key: entry.key, &context)
        }
    }
}
