import Cryptography
import Ledger
import MeshBase

/// Keeps removed guests removed.
///
/// 1. The member that removes a guest writes a removal under the guest's key.
/// 2. The member that added the guest sees the removal and deletes its own entry.
/// 3. The removal can disappear before step 2, for example when its writer is revoked. Every member
///    that has seen the removal then adds it to its own list.
extension Records {
    /// Removals that a member keeps after step 2: a machine that was offline for a long time may still
    /// bring the old entry.
    private static let keptRemovals = 16
    /// More than the guests of a mesh. The list takes 2 KiB of one entry.
    private static let inheritedRemovalLimit = 256

    /// Writes the entries that remove a guest.
    mutating func removeGuest(
        _ key: StaticPublicKey, from book: GuestTable, _ context: inout StepContext
    ) throws(LedgerWriteError) {
        if book.hosts[key] == [node] {
            try delete(bucket: GuestEntry.bucket, key: GuestEntry.key(of: key), &context)
        } else {
            deleteOldRemovals(book, &context)
            try putRemoval(of: key, &context)
        }
    }

    /// Performs steps 2 and 3. Does nothing when the ledger already has what they would write.
    mutating func recordGuestRemovals(
        _ book: GuestTable, _ context: inout StepContext
    ) {
        guard !book.removed.isEmpty else { return }
        let pending = book.hosts.keys.filter(book.isRemoved).sorted()
        guard !pending.isEmpty else { return }
        for key in pending where book.hosts[key]?.contains(node) == true {
            let name = GuestEntry.key(of: key)
            let own = ledger.entry(bucket: GuestEntry.bucket, key: name, owner: node)
            guard own?.removedGuest == nil else { continue }
            try? delete(bucket: GuestEntry.bucket, key: name, &context)
        }
        let entries = ledger.entries(bucket: GuestEntry.bucket)
        let addedByOthers = pending.filter { book.hosts[$0] != [node] }
        let recorded = GuestTable.removals(in: entries)
        inheritRemovals(
            addedByOthers.map(GuestEntry.handle).filter { !recorded.contains($0) }, book, &context)
    }

    private mutating func inheritRemovals(
        _ handles: [UInt64], _ book: GuestTable, _ context: inout StepContext
    ) {
        guard !handles.isEmpty else { return }
        let entry = ledger.entry(
            bucket: GuestEntry.bucket, key: GuestEntry.removedKey, owner: node)
        let former = GuestEntry.removed(decoding: entry?.value ?? [])
        let added = book.addedHandles
        let pending = (former.filter(added.contains) + handles).prefix(Self.inheritedRemovalLimit)
        let done = former.filter { !added.contains($0) }.suffix(Self.keptRemovals)
        publish(
            bucket: GuestEntry.bucket, key: GuestEntry.removedKey,
            value: GuestEntry.encode(removed: Array(done) + Array(pending)), &context)
    }

    private mutating func putRemoval(
        of guest: StaticPublicKey, _ context: inout StepContext
    ) throws(LedgerWriteError) {
        try put(
            bucket: GuestEntry.bucket, key: GuestEntry.key(of: guest),
            value: GuestEntry.removed.encoded, &context)
    }

    /// Makes room for another removal by deleting the oldest ones whose step 2 is complete.
    private mutating func deleteOldRemovals(_ book: GuestTable, _ context: inout StepContext) {
        let done = ledger.entries(bucket: GuestEntry.bucket).filter { entry in
            entry.owner == node && entry.removedGuest.map { book.hosts[$0] == nil } == true
        }.sorted { $0.version < $1.version }
        for entry in done.dropLast(Self.keptRemovals) {
            try? delete(bucket: entry.bucket, key: entry.key, &context)
        }
    }
}
