import Cryptography
import Ledger
import LinuxIO
import MeshBase
import Storage

/// After a trap: the node goes on without what it was handling, so that nothing that is stored, or that
/// members tell again, can keep it down.
extension NodeStore {
    /// More than the ledger entries of one run that ends in a moment.
    private static let quarantineLimit = 1_024

    private static func quarantineFile(in directory: StateDirectory) -> AtomicFile {
        AtomicFile(
            name: "quarantine", kind: FileKind(tag: "EVqu", version: 1),
            limit: 32 * quarantineLimit, in: directory)
    }

    /// SHA-256 of the ledger entries that are left out, oldest first.
    static func savedQuarantine(in directory: StateDirectory) -> [Bytes32] {
        let bytes = (try? quarantineFile(in: directory).load())??.payload ?? []
        return stride(from: 0, to: bytes.count, by: 32).compactMap {
            Bytes32(bytes.dropFirst($0).prefix(32))
        }
    }

    /// Learns how the last run ended.
    ///
    /// A run that trapped before it handled anything was ended by what is stored. Then only what `keepers`
    /// wrote, this node and the mesh's root, stays; members tell the rest again, one by one.
    package func leaveOut(_ trap: TrapRecord, keepers: Set<NodeID>) {
        note(
            "the previous run crashed; see its log for details, and please report this bug"
        )
        if trap.isStart {
            let kept = restored.ledgerEntries.filter { bytes in
                (try? LedgerEntry(decoding: bytes)).map { keepers.contains($0.owner) } ?? false
            }
            note("it crashed during startup: fetching the members' ledger entries again")
            restored.ledgerEntries = kept
            compactLedger(kept)
        }
        let fresh = trap.entries.filter { !quarantine.contains($0) }
        guard !fresh.isEmpty else { return }
        quarantine = Array((quarantine + fresh).suffix(Self.quarantineLimit))
        replace(Self.quarantineFile(in: directory), with: quarantine.flatMap(\.bytes))
        note("it was processing \(fresh.count) ledger entries, which are now quarantined")
    }
}
