import Ledger
import MeshBase

/// The part of a cluster machine's ledger quota that its users may fill. The rest is reserved for the node:
/// a server writes about 18 entries, and 12 more for the Kubernetes Services.
///
/// Only the writer enforces the share, so the entries that an earlier release accepted stay.
package enum LedgerShare {
    package static let entries: Int = LedgerLimits.entriesPerOwner / 2
    package static let bytes: Int = LedgerLimits.bytesPerOwner / 2

    /// Whether the write keeps the users' entries within their share, or does not make them grow.
    static func allows(bucket: String, key: String, value: [UInt8], in ledger: LedgerState) -> Bool
    {
        guard isCounted(bucket: bucket, key: key) else { return true }
        // A guest must be removable at any time.
        if bucket == GuestEntry.bucket, value == GuestEntry.removed.encoded { return true }
        let former = ledger.entry(bucket: bucket, key: key, owner: ledger.local)
        if let former, value.count <= former.value.count { return true }
        let others = ledger.allEntries.filter {
            $0.owner == ledger.local && !$0.isTombstone && $0.id != former?.id
                && isCounted(bucket: $0.bucket, key: $0.key)
        }
        let limit = bucket == GuestEntry.bucket ? GuestTable.hostLimit : entries
        return (former != nil || others.count < limit)
            && others.reduce(value.count) { $0 + $1.value.count } <= bytes
    }

    private static func isCounted(bucket: String, key: String) -> Bool {
        bucket == GuestEntry.bucket
            ? key != GuestEntry.servedKey && key != GuestEntry.removedKey
            : BucketPolicy.of(bucket).writer == .user
    }
}
