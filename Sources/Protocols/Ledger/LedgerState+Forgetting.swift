import MeshBase

// Erases the entries of owners that are gone, without a replicated tombstone.
//
// 1. The caller marks an owner as forgotten. The mark covers its current certificate entry.
// 2. The owner's entries are erased, and that certificate entry is rejected, which keeps out all
//    others. A peer that sends it is notified, and can do the same.
// 3. The mark ends when the owner is seen alive or writes its certificate entry again.

/// An owner that is gone.
struct ForgottenOwner: Sendable {
    let certificateVersion: OwnerVersion
    /// The oldest mark is evicted first.
    let since: BootInstant
}

extension LedgerState {
    /// The highest version among the entries of `owner`; 0 if there are none.
    package func version(of owner: NodeID) -> OwnerVersion {
        owners[owner]?.entries.lazy.map(\.entry.version).max() ?? 0
    }

    package var hasForgottenOwners: Bool { !forgotten.isEmpty }

    package func isForgotten(_ owner: NodeID) -> Bool { forgotten[owner] != nil }

    /// Reverts ``markSeenAlive(_:)`` and ``markReportedAlive(_:)``.
    package mutating func markAbsent(_ owner: NodeID) {
        seenAlive.remove(owner)
        reportedAlive.removeAll { $0 == owner }
    }

    /// Marks an owner for the next ``eraseForgotten(_:)``.
    package mutating func markForgotten(_ owner: NodeID, at now: BootInstant) {
        guard owner != local, let certificate = held(.certificate(of: owner)) else { return }
        if forgotten.count >= LedgerLimits.forgottenOwners,
            let oldest = forgotten.min(by: { ($0.value.since, $0.key) < ($1.value.since, $1.key) })
        {
            forgotten[oldest.key] = nil
        }
        forgotten[owner] = ForgottenOwner(certificateVersion: certificate.entry.version, since: now)
    }

    package mutating func eraseForgotten(_ context: inout LedgerContext) {
        for owner in order where isForgotten(owner) { forget(owner, into: &context.actions) }
    }

    /// Returns and clears the owners that peers have forgotten but this ledger still holds.
    package mutating func takeForgottenByPeers() -> [NodeID] {
        defer { forgottenByPeers = [] }
        return forgottenByPeers
    }

    /// Writes this node's certificate entry again, which ends the peers' marks.
    package mutating func renewCertificate(_ context: inout LedgerContext) {
        guard let certificate = certificate(of: local) else { return }
        _ = try? write(.certificate(of: local), value: certificate, &context)
    }

    func rejectsAsForgotten(_ entry: LedgerEntry) -> Bool {
        guard entry.id.isCertificate, let mark = forgotten[entry.owner] else {
            return false
        }
        return entry.version <= mark.certificateVersion
    }

    /// Ends the mark of an owner whose certificate entry is newer.
    mutating func noteReturn(in entry: LedgerEntry) {
        guard entry.id.isCertificate, let mark = forgotten[entry.owner],
            entry.version > mark.certificateVersion
        else { return }
        forgotten[entry.owner] = nil
    }
}
