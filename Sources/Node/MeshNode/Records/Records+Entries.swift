import Cryptography
import Ledger
import Membership
import MeshBase

/// Applies ledger entries to the node's state.
extension Records {
    /// Reads every entry of a bucket at startup.
    func readEntries(of bucket: String, _ context: inout StepContext) {
        for entry in ledger.entries(bucket: bucket) { context.emit(.entryRestored(entry)) }
    }

    /// Applies a received entry. If the entry crashes the process, the next run skips it.
    mutating func readNew(_ entry: LedgerEntry, _ mesh: MeshView, _ context: inout StepContext) {
        if entry.owner != node { onApplyEntry?(sha256(entry.encode())) }
        read(entry, mesh, &context)
    }

    mutating func read(_ entry: LedgerEntry, _ mesh: MeshView, _ context: inout StepContext) {
        switch entry.bucket {
        case LedgerBucket.members where ledger.isForgotten(entry.owner):
            hidden[entry.owner] = .ephemeral
        case LedgerBucket.members:
            // The ledger has verified the signatures.
            guard entry.id.isCertificate, !entry.isTombstone, entry.owner != node,
                let certificate = try? MembershipCertificate(decoding: entry.value),
                rules.accepts(certificate)
            else { return }
            let isHeard = ledger.isHeard(entry.owner)
            context.emit(.certificateFound(certificate, isHeard: isHeard))
        case MachineRecord.bucket:
            guard entry.owner != node, mesh.members[entry.owner] != nil else { return }
            readMachine(entry, &context)
        case LedgerBucket.cluster:
            context.emit(.clusterEntryChanged(entry))
        case LedgerBucket.policy:
            // The ledger has checked the root key's signature, and that a transfer lists the entry.
            if let list = entry.revocations { context.emit(.revoked(list)) }
        case LedgerBucket.names:
            readNames(entry)
        case GuestEntry.bucket:
            guestsAreStale = true
        default:
            break
        }
    }

    /// Applies a member's machine record or facts.
    private mutating func readMachine(_ entry: LedgerEntry, _ context: inout StepContext) {
        switch entry.key {
        case MachineRecord.key:
            let record = entry.isTombstone ? nil : try? MachineRecord(decoding: entry.value)
            zoneContent.membersChanged = true
            context.emit(.machineRecord(entry.owner, record))
        case MachineFacts.key:
            context.emit(.machineFacts(entry.owner, MachineFacts(decoding: entry.value)))
        default:
            break
        }
    }

    /// Reverts an entry that was removed without a tombstone, whether or not its owner is a member.
    mutating func forget(_ id: LedgerKey, _ mesh: MeshView, _ context: inout StepContext) {
        if id.bucket == GuestEntry.bucket { guestsAreStale = true }
        if id.isCertificate { hidden[id.owner] = nil }
        guard id.owner != node else { return }
        switch id.bucket {
        case LedgerBucket.names:
            if zoneContent.published.note(nil, at: id) { zoneContent.isStale = true }
        case LedgerBucket.cluster:
            context.emit(.clusterEntryErased(id))
        case MachineRecord.bucket where id.key == MachineRecord.key:
            guard mesh.members[id.owner] != nil else { return }
            zoneContent.membersChanged = true
            context.emit(.machineRecord(id.owner, nil))
        default: break
        }
    }

    /// Looks up the certificate of an unknown node that peers report as alive. If the tables are
    /// full, it displaces a node that no peer reports.
    mutating func findCertificate(of stranger: NodeID, _ context: inout StepContext) {
        ledger.markReportedAlive(stranger)
        guard let bytes = ledger.certificate(of: stranger),
            let certificate = try? MembershipCertificate(decoding: bytes)
        else { return }
        context.emit(.certificateFound(certificate, isHeard: true))
    }

    /// The prefix of the keys in the `policy` bucket that hold a ``RevocationList``.
    static let revocationPrefix = "withdrawn-"

    /// Whether a `policy` entry is acceptable. A revocation list must decode. Any other key is from
    /// a later release and is replicated as is.
    static func isPolicy(key: String, value: [UInt8]) -> Bool {
        !key.hasPrefix(revocationPrefix) || (try? RevocationList(decoding: value)) != nil
    }
}

extension LedgerEntry {
    /// The revocations in an entry of the `policy` bucket.
    var revocations: RevocationList? {
        key.hasPrefix(Records.revocationPrefix) ? try? RevocationList(decoding: value) : nil
    }
}
