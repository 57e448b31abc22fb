import Cryptography
import Ledger
import LinuxIO
import MeshBase
import Storage

/// Crash recovery. The node skips the entries that it was processing, so that stored or replicated
/// data cannot cause a crash loop.
extension NodeStore {
    /// More entries than a run processes before an immediate crash.
    private static let quarantineLimit = 1_024

    private static func quarantineFile(in directory: StateDirectory) -> AtomicFile {
        AtomicFile(
            name: "quarantine", kind: FileKind(tag: "EVqu", version: 1),
            limit: 32 * quarantineLimit, in: directory)
    }

    /// Returns the SHA-256 hashes of the quarantined ledger entries, oldest first.
    static func savedQuarantine(in directory: StateDirectory) -> [Bytes32] {
        let bytes = (try? quarantineFile(in: directory).load())??.payload ?? []
        return stride(from: 0, to: bytes.count, by: 32).compactMap {
            Bytes32(bytes.dropFirst($0).prefix(32))
        }
    }

    /// Quarantines the entries that the previous run was processing when it crashed.
    ///
    /// A crash before any input was caused by stored data. In that case only the entries of
    /// `trustedOwners`, this node and the admin key, are kept; peers resend the rest one by one.
    package func quarantineAfterCrash(_ trap: CrashRecord, trustedOwners: Set<NodeID>) {
        note(
            "the previous run crashed\(trap.location.map { " (\($0))" } ?? ""); "
                + "please report this bug, with the output of `edgevpn-swift report`")
        if trap.isStart {
            let kept = restored.ledgerEntries.filter { bytes in
                (try? LedgerEntry(decoding: bytes)).map { trustedOwners.contains($0.owner) }
                    ?? false
            }
            note("it crashed during startup: fetching the members' ledger entries again")
            restored.ledgerEntries = kept
            compactLedger(kept)
            saveRevocations(in: kept)
        }
        let fresh = trap.entries.filter { !quarantine.contains($0) }
        guard !fresh.isEmpty else { return }
        quarantine = Array((quarantine + fresh).suffix(Self.quarantineLimit))
        replace(Self.quarantineFile(in: directory), with: quarantine.flatMap(\.bytes))
        note("it was processing \(fresh.count) ledger entries, which are now quarantined")
    }
}
