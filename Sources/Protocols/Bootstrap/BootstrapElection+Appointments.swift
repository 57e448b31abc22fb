import Cryptography
import MeshBase

/// A generation with an appointed founder runs the usual protocol with that node as its only voter.
extension BootstrapElection {
    /// The appointment that began this generation.
    package var appointment: Appointment? { record.appointment }

    /// The policy of this generation.
    package var votingPolicy: BootstrapPolicy? {
        record.appointment.map { BootstrapPolicy(mode: .designated($0.node), voterLimit: 1) }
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
        return recordProblem
    }

    mutating func receiveAppointment(_ order: Appointment, _ context: inout BootstrapContext) {
        guard isNews(order) else { return context.act(.dropped(.stale)) }
        guard isSignedByAdminKey(order) else { return context.act(.dropped(.badVote)) }
        switch order.duty {
        case .leaseVoter: leaseAppointment = order
        case .endorsement: endorsement = order
        case .bootstrap, .rebuild, .adopt:
            return receive(HeldOrder(content: .appointment(order), since: context.now), &context)
        }
        context.act(.appointed(order))
        fenceIfDue(&context)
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
}
