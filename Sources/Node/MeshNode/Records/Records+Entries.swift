import Cryptography
import Ledger
import Membership
import MeshBase

/// Applies ledger entries to the node's state.
extension Records {
    /// Reads every entry of a bucket at startup.
    func readEntries(of bucket: String, _ context: inout StepContext) {
        for entry in ledger.entries(bucket: bucket) { context.emit(.entry(entry)) }
    }

    mutating func read(_ entry: LedgerEntry, _ context: inout StepContext) {
        switch entry.bucket {
        case LedgerBucket.members where ledger.isForgotten(entry.owner):
            hidden[entry.owner] = .ephemeral
        case LedgerBucket.members:
            // The ledger has verified the signatures.
            guard entry.id.isCertificate, !entry.isTombstone, entry.owner != node,
                let certificate = try? MembershipCertificate(decoding: entry.value)
            else { return }
            let isHeard = ledger.isHeard(entry.owner)
            context.emit(.certificateFound(certificate, isHeard: isHeard))
        case LedgerBucket.names:
            readNames(entry, &context)
        case GuestEntry.bucket:
            context.revisions.guests &+= 1
        default:
            break
        }
    }

    /// Reverts an entry that was removed without a tombstone, whether or not its owner is a member.
    mutating func forget(_ id: LedgerKey, _ context: inout StepContext) {
        if id.bucket == GuestEntry.bucket { context.revisions.guests &+= 1 }
        if id.isCertificate { hidden[id.owner] = nil }
        if id.bucket == LedgerBucket.names, id.owner != node,
            zoneContent.published.note(nil, at: id)
        {
            context.revisions.names &+= 1
        }
    }

    /// Looks up the certificate of an unknown node that peers report as alive. If the tables are
    /// full, it displaces a node that no peer reports.
    mutating func findCertificate(of nonMember: NodeID, _ context: inout StepContext) {
        ledger.markReportedAlive(nonMember)
        guard let bytes = ledger.certificate(of: nonMember),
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
