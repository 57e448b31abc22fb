import Cryptography
import Ledger
import Membership
import MeshBase

/// What follows from entries of the ledger.
extension Records {
    /// Reads every entry of a bucket, as after a start.
    func readEntries(of bucket: String, _ context: inout StepContext) {
        for entry in ledger.entries(bucket: bucket) { context.emit(.entryRestored(entry)) }
    }

    /// Reads an entry that arrived. Should that end the program, the next start leaves it out.
    mutating func readNew(_ entry: LedgerEntry, _ mesh: MeshView, _ context: inout StepContext) {
        if entry.owner != node { notesEntry?(sha256(entry.encode())) }
        read(entry, mesh, &context)
    }

    mutating func read(_ entry: LedgerEntry, _ mesh: MeshView, _ context: inout StepContext) {
        switch entry.bucket {
        case LedgerBucket.members:
            guard entry.id.isCertificate, !entry.isTombstone, entry.owner != node,
                let certificate = verify(entry.value), certificate.nodeID == entry.owner
            else { return }
            let isHeard = ledger.isHeard(entry.owner)
            context.emit(.certificateFound(certificate, isHeard: isHeard))
        case MachineRecord.bucket:
            guard entry.owner != node, mesh.members[entry.owner] != nil else { return }
            readMachine(entry, &context)
        case LedgerBucket.cluster:
            context.emit(.clusterEntryChanged(entry))
        case LedgerBucket.policy:
            // The ledger has checked the signature.
            guard entry.owner == token.root, !entry.isTombstone,
                entry.key.hasPrefix(Records.revocationPrefix),
                let list = try? RevocationList(decoding: entry.value)
            else { return }
            context.emit(.revoked(list))
        case LedgerBucket.names:
            readNames(entry)
        case GuestEntry.bucket:
            guestsAreStale = true
        default:
            break
        }
    }

    /// What a member's machine says about itself.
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

    /// What left the ledger without a tombstone counts no more, whether its owner is a member or not.
    mutating func forget(_ id: LedgerKey, _ mesh: MeshView, _ context: inout StepContext) {
        if id.bucket == GuestEntry.bucket { guestsAreStale = true }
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

    /// Others speak of a machine that this one does not know: it gets the room of names of which nobody
    /// speaks, also where everything is full.
    mutating func findCertificate(of stranger: NodeID, _ context: inout StepContext) {
        ledger.noteNamed(stranger)
        guard let bytes = ledger.certificate(of: stranger),
            let certificate = try? MembershipCertificate(decoding: bytes)
        else { return }
        context.emit(.certificateFound(certificate, isHeard: true))
    }

    /// Keys of the bucket `policy` under which a ``RevocationList`` lies.
    static let revocationPrefix = "withdrawn-"

    /// Whether a word of the root may be kept: a revocation must be readable, and everything else is
    /// a later release's, to be passed on.
    static func isPolicy(key: String, value: [UInt8]) -> Bool {
        !key.hasPrefix(revocationPrefix) || (try? RevocationList(decoding: value)) != nil
    }
}
