import AdminLog
import Ledger
import MeshBase

/// A node's report of the admin log that it enforces, published as a machine fact.
///
///     size     field
///     32       the state digest
///     0 or 32  the hash of the current discovery secret, if the node holds that secret
struct LogConfirmation: Hashable, Sendable {
    let digest: Bytes32
    let secretHash: Bytes32?
}

extension LogConfirmation {
    /// Returns `nil` for an empty log, which needs no fact.
    init?(_ log: AdminLogInstance) {
        guard !log.state.entries.isEmpty else { return nil }
        digest = log.state.digest
        secretHash = log.discoverySecret == nil ? nil : log.state.rotation?.secretHash
    }
}

extension MachineFacts {
    var logConfirmation: LogConfirmation? {
        get {
            var reader = ByteReader(self[.adminLog] ?? [])
            guard let digest = try? reader.readBytes32() else { return nil }
            return LogConfirmation(digest: digest, secretHash: try? reader.readBytes32())
        }
        set { self[.adminLog] = newValue.map { $0.digest.bytes + ($0.secretHash?.bytes ?? []) } }
    }
}

extension RestoredState {
    /// Whether `node` has confirmed an admin log that is now missing.
    package func hasLostAdminLog(of node: NodeID) -> Bool {
        guard adminLog?.state.entries.isEmpty != false else { return false }
        return ledgerEntries.contains { bytes in
            guard let entry = try? LedgerEntry(decoding: bytes), entry.owner == node,
                entry.bucket == MachineFacts.bucket, entry.key == MachineFacts.key
            else { return false }
            return MachineFacts(decoding: entry.value).logConfirmation != nil
        }
    }
}
