import Cryptography
import MeshBase

/// A generation with an appointed founder runs the usual protocol with that node as its only voter.
extension Founding {
    /// The appointment that began this generation.
    package var appointment: Appointment? { record.appointment }

    /// The policy of this generation.
    package var votingPolicy: GenesisPolicy? {
        record.appointment.map { GenesisPolicy(mode: .designated($0.node), voterLimit: 1) }
            ?? policy
    }

    /// The voters of this generation.
    var voters: [NodeID] { record.appointment.map { [$0.node] } ?? record.voters }

    /// The voters of the token's policy, which decide again after a reset.
    package var knownVoters: [NodeID] { record.voters }

    /// What votes are bound to. An appointed founder's vote counts only with its appointment.
    var voteContext: Bytes32 { record.appointment.map { sha256($0.encoded) } ?? policyHash }

    /// Whether the owner has endorsed the value of `certificate`.
    package func isEndorsed(_ certificate: DecisionCertificate) -> Bool {
        endorsement?.generation == certificate.statement.generation
            && endorsement?.subject == certificate.statement.value.hash
    }

    /// Why this node could not act as the only voter.
    package var appointmentProblem: String? {
        if !configuration.mayFound {
            return "this machine is not configured as a possible server"
        }
        if !configuration.isDurable {
            return "the state directory is not on persistent storage"
        }
        if record.hasLostVotes { return "this machine's bootstrap record is damaged" }
        if !isAllowedFounder(node) {
            return "the access policy does not list this machine under cluster.servers"
        }
        return recordProblem
    }

    mutating func receiveAppointment(
        _ order: Appointment, at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        guard isNews(order) else { return actions.append(.dropped(.stale)) }
        guard isSignedByAdminKey(order) else { return actions.append(.dropped(.badVote)) }
        switch order.duty {
        case .leaseVoter: leaseAppointment = order
        case .endorsement: endorsement = order
        case .bootstrap, .rebuild, .adopt:
            guard !isRival(order.generation, into: &actions) else { return }
            begin(order.generation, at: now, into: &actions) { $0.appointment = order }
        }
        actions.append(.appointed(order))
        fenceIfDue(at: now, into: &actions)
    }

    func isNews(_ order: Appointment) -> Bool {
        switch order.duty {
        case .leaseVoter:
            order.generation >= record.generation && order.generation > leaseGeneration
        case .endorsement: order.generation > endorsement?.generation ?? 0
        case .bootstrap, .rebuild, .adopt:
            order.generation >= record.generation && order != record.appointment
        }
    }

    private var leaseGeneration: UInt32 { leaseAppointment?.generation ?? 0 }

    /// Returns whether an authentic order for `generation` is a second one. The owner can sign two,
    /// in two parts of the mesh. Both clusters may have the same CA, so only a later order can
    /// separate them.
    mutating func isRival(_ generation: UInt32, into actions: inout [FoundingAction]) -> Bool {
        guard generation == record.generation else { return false }
        hasRivalOrder = true
        noteContradiction("two orders begin generation \(generation)", into: &actions)
        return true
    }

    /// Voids every earlier decision.
    ///
    /// - Parameter store: adds the order to the record.
    mutating func begin(
        _ generation: UInt32, at now: BootInstant, into actions: inout [FoundingAction],
        store: (inout FoundingRecord) -> Void
    ) {
        if start != nil { stopDatastore(reason: "the bootstrap was reset", into: &actions) }
        enter(generation: generation, proof: nil, at: now)
        store(&record)
        // An order is the operator intervention that a contradiction requires.
        (record.hasContradiction, hasRivalOrder) = (false, false)
        tally.removeAll(before: record.generation)
        save(into: &actions)
    }
}
