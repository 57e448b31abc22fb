import Cryptography
import Ledger
import Membership
import MeshBase

/// Buckets of the ledger that the node itself reads.
package enum LedgerBucket {
    /// Certificates; the ledger accepts entries of an owner only beside one.
    package static let members = "members"
    package static let certificateKey = "certificate"
    /// Decisions of the founding and facts of the datastore.
    package static let cluster = "cluster"
    /// What the mesh's root says: revocations.
    package static let policy = "policy"
    /// Records that people publish in the zone.
    package static let names = "dns"
}

/// The ledger: messages and own entries go in, effects and changed entries come out.
extension Records {
    private mutating func apply(_ results: [LedgerAction], _ context: inout StepContext) {
        var changed: [LedgerEntry] = []
        var erased: [LedgerKey] = []
        for result in results {
            switch result {
            case .persist(let entry):
                context.act(.persist(.ledgerEntry(entry.encode())))
            case .erase(let id):
                context.act(.persist(.ledgerShrank))
                erased.append(id)
            case .send(let node, let message):
                context.emit(.frame(ControlFrame(kind: .ledger, body: message), to: node))
            case .changed(let entry):
                changed.append(entry)
            case .dropped(let reason):
                context.drop("ledger \(reason)")
            }
        }
        for id in erased { context.emit(.entryErased(id)) }
        for entry in changed { context.emit(.entryChanged(entry)) }
        if !erased.isEmpty || !changed.isEmpty { context.emit(.entriesRead) }
    }

    mutating func receive(
        _ message: [UInt8], from peer: NodeID, _ context: inout StepContext
    ) {
        var results: [LedgerAction] = []
        ledger.receive(
            message, from: peer, at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
    }

    mutating func runLedgerTimers(_ context: inout StepContext) {
        guard let due = ledger.deadline, due <= context.now.boot else { return }
        var results: [LedgerAction] = []
        ledger.timeout(at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
    }

    /// Compares the ledger with that of a member that has a session now.
    mutating func connected(_ peer: NodeID, _ context: inout StepContext) {
        beginAddressTrial(at: context.now.boot)
        var results: [LedgerAction] = []
        ledger.peerConnected(
            peer, at: context.now.boot, random: &context.random, into: &results)
        apply(results, &context)
    }

    mutating func disconnected(_ peer: NodeID) { ledger.peerDisconnected(peer) }

    /// A member came or went.
    mutating func presenceChanged(of member: NodeID, to state: MemberState) {
        if state == .alive { ledger.noteHeard(member) }
        zoneContent.membersChanged = true
    }

    /// There is a new member, or one with another certificate.
    mutating func memberAdmitted(_ member: NodeID, isHeard: Bool) {
        if isHeard { ledger.noteHeard(member) }
        zoneContent.membersChanged = true
    }

    // MARK: - Own entries

    /// Writes an own entry.
    ///
    /// - Throws: when the entry breaks a bound of the ledger; nothing changed then.
    mutating func put(
        bucket: String, key: String, value: [UInt8], _ context: inout StepContext
    ) throws(LedgerProblem) {
        var results: [LedgerAction] = []
        defer { apply(results, &context) }
        try ledger.put(
            bucket: bucket, key: key, value: value, at: context.now.boot, random: &context.random,
            into: &results)
    }

    /// Writes an entry of the node's own making, unless it says already what it should.
    mutating func publish(
        bucket: String, key: String, value: [UInt8], _ context: inout StepContext
    ) {
        do throws(LedgerProblem) {
            try put(bucket: bucket, key: key, value: value, &context)
        } catch {
            context.log(.warning, "rejected ledger entry \(bucket)/\(key): \(error)")
        }
    }

    /// Deletes an own entry.
    mutating func delete(
        bucket: String, key: String, _ context: inout StepContext
    ) throws(LedgerProblem) {
        var results: [LedgerAction] = []
        defer { apply(results, &context) }
        try ledger.delete(
            bucket: bucket, key: key, at: context.now.boot, random: &context.random,
            into: &results)
    }

    // MARK: - The root's word

    /// Takes in an entry that an operator signed with the root key.
    ///
    /// - Returns: why it was refused; nothing changed then.
    mutating func adopt(
        _ entry: LedgerEntry, _ context: inout StepContext
    ) -> LedgerDropReason? {
        guard entry.bucket == LedgerBucket.policy else { return .policy }
        var results: [LedgerAction] = []
        defer { apply(results, &context) }
        return ledger.adopt(
            entry, at: context.now.boot, random: &context.random, into: &results)
    }

    /// Forgets everybody whose certificate was revoked.
    mutating func revoke(_ revoked: RevocationList, _ context: inout StepContext) {
        let verify = token.certificateVerifier(revoked)
        self.verify = verify
        removalsBeforeRevocation.formUnion(
            GuestBook.removals(in: ledger.entries(bucket: GuestEntry.bucket)))
        var results: [LedgerAction] = []
        ledger.reverify(with: { verify($0)?.nodeID }, into: &results)
        // What such a machine said of the cluster still tells who it was in the datastore.
        results.removeAll {
            if case .erase(let id) = $0 { id.bucket == LedgerBucket.cluster } else { false }
        }
        apply(results, &context)
    }
}
