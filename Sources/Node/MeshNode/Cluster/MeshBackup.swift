import AdminLog
import ClusterModel
import Cryptography
import Ledger
import Membership
import MeshBase

/// The part of a backup that decides who is a member and who may do what.
package struct MeshBackup: Sendable {
    /// The key to which the backup is encrypted.
    package let owner: NodeID
    package var adminLog: [AdminEntry]
    /// The revocations first, and each certificate before its owner's other entries.
    /// Empty in a backup of 0.4.0.
    package var ledger: [LedgerEntry]
    package var discoverySecret: SecretBytes?

    static let buckets: [String] = [
        LedgerBucket.policy, LedgerBucket.members, MachineRecord.bucket, GuestEntry.bucket,
    ]

    package init(
        owner: NodeID, adminLog: [AdminEntry], ledger: [LedgerEntry], discoverySecret: SecretBytes?
    ) {
        self.owner = owner
        self.adminLog = adminLog
        self.ledger = ledger
        self.discoverySecret = discoverySecret
    }

    /// - Parameter entries: those of the backup's mesh section, by name.
    package init(owner: NodeID, decoding entries: [String: [UInt8]]) throws(DecodingFailure) {
        var reader = ByteReader(entries[BackupEntry.ledger] ?? [])
        var ledger: [LedgerEntry] = []
        while reader.remaining > 0 {
            ledger.append(try LedgerEntry(decoding: try reader.readLongBytes()))
        }
        let secret = entries[BackupEntry.discoverySecret]
        guard secret?.count ?? SecretBytes.count == SecretBytes.count else {
            throw .field("discovery secret")
        }
        self.init(
            owner: owner,
            adminLog: try AdminEntry.decode(batch: entries[BackupEntry.adminLog] ?? []),
            ledger: ledger, discoverySecret: secret.map { SecretBytes(copying: $0) })
    }

    /// The entries of the backup's mesh section, by name.
    package var encoded: [String: [UInt8]] {
        var writer = ByteWriter()
        for entry in ledger { writer.write(long: entry.encode()) }
        var entries = [
            BackupEntry.adminLog: AdminEntry.encode(batch: adminLog),
            BackupEntry.ledger: writer.bytes,
        ]
        entries[BackupEntry.discoverySecret] = discoverySecret?.exposedCopy()
        return entries
    }

    /// The nodes that the ledger revokes by ID.
    package var withdrawn: Set<NodeID> {
        Set(
            ledger.filter { $0.bucket == LedgerBucket.policy }.flatMap {
                $0.revocations.map { Array($0.serials.keys) } ?? []
            })
    }
}

extension Node {
    package var meshBackup: MeshBackup {
        MeshBackup(
            owner: adminLog.state.owner, adminLog: adminLog.exportedEntries,
            ledger: MeshBackup.buckets.flatMap(records.ledger.entries),
            discoverySecret: adminLog.discoverySecret)
    }

    /// Adds what a backup knows to what this node knows. Call it inside ``perform(at:into:_:)``.
    package mutating func restore(_ backup: MeshBackup) -> AdminImport {
        let result = trust.update(&context) {
            $0.restore(
                backup.adminLog, owner: backup.owner, secret: backup.discoverySecret, at: $1.boot,
                into: &$2)
        }
        // The ledger accepts a certificate only under the rules that the entries before it give.
        for bucket in MeshBackup.buckets {
            step()
            let results = context.run { step in
                records.ledger.merge(backup.ledger.filter { $0.bucket == bucket }, &step)
            }
            records.apply(results, &context)
        }
        return result
    }
}
