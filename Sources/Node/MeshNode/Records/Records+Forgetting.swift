import Ledger
import Membership
import MeshBase

/// Why an absent machine is forgotten.
enum ForgetCause: Sendable {
    /// It declared itself ephemeral.
    case ephemeral
    /// A `forget` entry covers its ledger entries.
    case retired
}

extension MachineFacts {
    /// Whether the other nodes forget the machine shortly after it stops.
    package var isEphemeral: Bool {
        get { self[.ephemeral] != nil }
        set { self[.ephemeral] = newValue ? [] : nil }
    }
}

/// Hides and erases the ledger entries of forgotten machines; see ``Forgetting``.
extension Records {
    /// The hidden machines that a `forget` entry covers.
    var retired: [NodeID] { hidden.filter { $0.value == .retired }.map(\.key) }

    /// The certificates of ``retired``. A voter's is still needed to verify the bootstrap.
    var retiredCertificates: [MembershipCertificate] {
        retired.compactMap(ledger.certificate).compactMap { try? .init(decoding: $0) }
    }

    mutating func hide(_ machine: NodeID, _ cause: ForgetCause, at now: BootInstant) {
        ledger.markAbsent(machine)
        guard ledger.certificate(of: machine) != nil else { return }
        hidden[machine] = cause
        if cause == .ephemeral { ledger.markForgotten(machine, at: now) }
    }

    /// Reads a hidden machine's certificate again, which admits the machine.
    func recall(_ machine: NodeID, _ context: inout StepContext) {
        reread(LedgerBucket.members, LedgerBucket.certificateKey, of: machine, &context)
    }

    /// Applies the record and facts of a hidden machine that was admitted again.
    mutating func reveal(_ machine: NodeID, _ context: inout StepContext) {
        guard hidden.removeValue(forKey: machine) != nil else { return }
        reread(MachineRecord.bucket, HardwareProof.key, of: machine, &context)
        reread(MachineRecord.bucket, MachineRecord.key, of: machine, &context)
        reread(MachineFacts.bucket, MachineFacts.key, of: machine, &context)
    }

    private func reread(
        _ bucket: String, _ key: String, of machine: NodeID, _ context: inout StepContext
    ) {
        guard let entry = ledger.entry(bucket: bucket, key: key, owner: machine) else { return }
        context.emit(.entry(entry))
    }

    mutating func eraseForgotten(_ context: inout StepContext) {
        let guestEntries =
            hidden.values.contains(.ephemeral)
            ? ledger.entries(bucket: GuestEntry.bucket) : []
        removalsBeforeRevocation.formUnion(GuestTable.removals(in: guestEntries))
        let results = context.run { ledger.eraseForgotten(&$0) }
        apply(results, &context)
    }

    /// Sets the fact for the first facts of this run. Peers reject the certificate entry of an
    /// ephemeral run, so a node that has become permanent writes it again.
    mutating func declareEphemeral(_ isEphemeral: Bool, _ context: inout StepContext) {
        let stored = ledger.entry(bucket: MachineFacts.bucket, key: MachineFacts.key, owner: node)
        facts.isEphemeral = isEphemeral
        guard !isEphemeral, MachineFacts(decoding: stored?.value ?? []).isEphemeral else { return }
        let results = context.run { ledger.renewCertificate(&$0) }
        apply(results, &context)
    }
}
