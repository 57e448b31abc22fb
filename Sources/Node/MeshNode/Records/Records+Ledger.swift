import Cryptography
import Ledger
import Membership
import MeshBase

/// Buckets of the ledger that the node itself reads.
package enum LedgerBucket {
    /// Certificates. The ledger accepts an owner's entries only if it has the owner's certificate.
    package static let members = "members"
    package static let certificateKey = "certificate"
    /// Bootstrap decisions and datastore facts.
    package static let cluster = "cluster"
    /// Entries signed with the admin key, such as revocations.
    package static let policy = "policy"
    /// DNS records that users publish.
    package static let names = "dns"
}

/// Passes messages and local writes to the ledger, and applies its results.
extension Records {
    mutating func apply(_ results: [LedgerAction], _ context: inout StepContext) {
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
        for entry in changed { context.emit(.entry(entry, isNew: true)) }
        if !erased.isEmpty || !changed.isEmpty { context.revisions.ledger &+= 1 }
    }

    mutating func receive(
        _ message: [UInt8], from peer: NodeID, _ context: inout StepContext
    ) {
        let results = context.run { ledger.receive(message, from: peer, &$0) }
        if !address.isSettled, address.earlierMachines == nil, ledger.hasCaughtUp(with: peer) {
            address.earlierMachines = Set(ledger.entries(bucket: MachineRecord.bucket).map(\.owner))
        }
        apply(results, &context)
    }

    mutating func runLedgerTimers(_ context: inout StepContext) {
        guard context.isDue(ledger.deadline) else { return }
        let results = context.run { ledger.timeout(&$0) }
        apply(results, &context)
    }

    /// Starts syncing the ledger with a newly connected member.
    mutating func connected(_ peer: NodeID, _ context: inout StepContext) {
        beginAddressProbation(at: context.now.boot)
        let results = context.run { ledger.peerConnected(peer, &$0) }
        apply(results, &context)
    }

    // MARK: - Local entries

    /// Writes an entry owned by this node.
    ///
    /// - Throws: if the entry exceeds a ledger limit, in which case nothing has changed.
    package mutating func put(
        bucket: String, key: String, value: [UInt8], _ context: inout StepContext
    ) throws(LedgerWriteError) {
        guard
            !reservesLedgerShare
                || LedgerShare.allows(bucket: bucket, key: key, value: value, in: ledger)
        else {
            throw value.count > LedgerEntry.valueLimit ? .value : .ownerFull
        }
        var results: [LedgerAction] = []
        defer { apply(results, &context) }
        try context.run(into: &results) { step throws(LedgerWriteError) in
            try ledger.put(bucket: bucket, key: key, value: value, &step)
        }
    }

    /// Writes a node-generated entry if its value changed. Logs failures instead of throwing, and
    /// tries again after a deletion if the quota is full.
    package mutating func publish(
        bucket: String, key: String, value: [UInt8], _ context: inout StepContext
    ) {
        let wasPostponed = postponed[bucket]?.removeValue(forKey: key) != nil
        do throws(LedgerWriteError) {
            try put(bucket: bucket, key: key, value: value, &context)
        } catch {
            if error == .ownerFull { postponed[bucket, default: [:]][key] = value }
            guard !wasPostponed else { return }
            context.log(.warning, "rejected ledger entry \(bucket)/\(key): \(error)")
        }
    }

    /// Deletes an entry owned by this node.
    package mutating func delete(
        bucket: String, key: String, _ context: inout StepContext
    ) throws(LedgerWriteError) {
        var results: [LedgerAction] = []
        try context.run(into: &results) { step throws(LedgerWriteError) in
            try ledger.delete(bucket: bucket, key: key, &step)
        }
        apply(results, &context)
        for (bucket, values) in postponed.sorted(by: { $0.key < $1.key }) {
            for (key, value) in values.sorted(by: { $0.key < $1.key }) {
                publish(bucket: bucket, key: key, value: value, &context)
            }
        }
    }

    var quotaProblem: Diagnostic? {
        let names = postponed.flatMap { bucket, values in values.keys.map { "\(bucket)/\($0)" } }
        guard !names.isEmpty else { return nil }
        return Diagnostic(
            .ledgerQuota,
            "this machine's ledger quota is full, so the node cannot publish "
                + names.sorted().joined(separator: ", "))
    }

    // MARK: - Admin entries

    /// Imports an entry signed with the admin key.
    ///
    /// - Returns: the reason for a rejection, in which case nothing has changed.
    package mutating func adopt(
        _ entry: LedgerEntry, _ context: inout StepContext
    ) -> LedgerDropReason? {
        guard entry.bucket == LedgerBucket.policy else { return .policy }
        var results: [LedgerAction] = []
        defer { apply(results, &context) }
        return context.run(into: &results) { ledger.adopt(entry, &$0) }
    }

    /// The only policy entries to accept; `nil` while the root key is the owner. A node that awaits
    /// its configured owner keeps the entries that it has.
    func keptPolicies(_ rules: MembershipRules) -> Set<Bytes32>? {
        guard rules.isAwaitingOwner else { return rules.keptObjects }
        return Set(ledger.entries(bucket: LedgerBucket.policy).map { sha256($0.encode()) })
    }

    /// Adopts new rules, and removes the entries of all nodes that are no longer members.
    mutating func applyRules(_ rules: MembershipRules, _ context: inout StepContext) {
        ranking = HostnameRanking(rules.state)
        var results: [LedgerAction] = []
        ledger.keepPolicies(keptPolicies(rules), into: &results)
        let removals = GuestTable.removals(in: ledger.entries(bucket: GuestEntry.bucket))
        context.run(into: &results) { step in
            ledger.reverify(
                with: { rules.verify($0)?.nodeID },
                recheck: { bytes in
                    let certificate = try? MembershipCertificate(decoding: bytes)
                    return certificate.flatMap { rules.accepts($0) ? $0.nodeID : nil }
                }, &step)
        }
        if !results.isEmpty { removalsBeforeRevocation.formUnion(removals) }
        // A revoked machine's cluster facts are still needed to identify it in the datastore.
        results.removeAll {
            if case .erase(let id) = $0 { id.bucket == LedgerBucket.cluster } else { false }
        }
        apply(results, &context)
    }
}
