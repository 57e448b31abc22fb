import MeshBase

/// How a session stands.
package struct LeaseStatus: Hashable, Sendable {
    package enum Phase: String, Hashable, Sendable {
        /// Nothing can be decided now: see ``LeaseStatus/cause``.
        case unavailable
        /// Another one holds the lease, or it is being decided.
        case waiting
        case held
    }

    /// What the session waits for, or why it does not.
    package enum Cause: Hashable, Sendable {
        case held
        /// It had the lease, and is over.
        case lost
        /// Nobody wants it any more.
        case released
        /// Nobody decides about leases before a cluster is ready.
        case noCluster
        /// So many pieces of work on this node want leases already.
        case tooManySessions(Int)
        case holder(NodeID)
        /// Fewer voters answer than must agree.
        case fewVoters
        /// A voter keeps new holders out: it started lately, or an earlier hold has not passed. That
        /// is over at this moment at the latest.
        case barred(until: BootInstant)
        case deciding
    }

    package var phase: Phase
    package var number: UInt64
    package var cause: Cause
    /// Who has it, this node included.
    package var holder: NodeID?
    /// While held: the work under this number must have ended by then.
    package var deadline: BootInstant?
    /// Who decides; empty before there is a cluster.
    package var voters: [NodeID] = []
    /// How many of them answered lately; `nil` while nobody was asked.
    package var answering: Int?
    /// How many must agree.
    package var quorum = 0

    package init(
        phase: Phase, number: UInt64 = 0, cause: Cause, holder: NodeID? = nil,
        deadline: BootInstant? = nil
    ) {
        self.phase = phase
        self.number = number
        self.cause = cause
        self.holder = holder
        self.deadline = deadline
    }
}

// MARK: - Words

extension LeaseStatus {
    /// The cause for a person.
    ///
    /// - Parameter name: what people call a machine.
    package func text(at now: BootInstant, name: (NodeID) -> String) -> String {
        let deciders = voters.map(name).joined(separator: ", ")
        switch cause {
        case .held: return "held with fencing number \(number)"
        case .lost: return "the lease is lost"
        case .released: return "released"
        case .noCluster:
            return "leases require a bootstrapped cluster, because the founder is the first lease "
                + "voter"
        case .tooManySessions(let count):
            return "this node already has \(count) lease sessions"
        case .holder(let node): return "held by \(name(node))"
        case .fewVoters:
            return "\(answering ?? 0) of \(voters.count) lease voters are responding, \(quorum) "
                + "required: \(deciders)"
        case .barred(let until):
            let seconds = Int(max(until - now, .zero).inSeconds.rounded(.up))
            return "a previous holder may still be running for up to \(seconds) s; lease voters: "
                + "\(deciders)"
        case .deciding: return "waiting for the lease voters: \(deciders)"
        }
    }
}
