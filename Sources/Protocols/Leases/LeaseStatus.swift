import MeshBase

/// The status of a lease session.
package struct LeaseStatus: Hashable, Sendable {
    /// The API publishes the raw values, in this order.
    package enum Phase: String, Codable, Hashable, Sendable, CaseIterable {
        case held
        /// Another session holds the lease, or a decision is in progress.
        case waiting
        /// Nothing can be decided now, or the lease is lost: see ``LeaseStatus/cause``.
        case unavailable
    }

    /// The reason for the current phase.
    package enum Cause: Hashable, Sendable {
        case held
        /// The session held the lease and lost it.
        case lost
        /// The client released the lease.
        case released
        /// Leases are unavailable until the cluster is ready.
        case noCluster
        /// This node has reached its session limit.
        case tooManySessions(Int)
        /// The voters have no room for another name.
        case tooManyNames
        case holder(NodeID)
        /// Fewer than a quorum of voters are responding.
        case fewVoters
        /// A voter is rejecting new holders because it restarted recently or an earlier hold has
        /// not expired. `until` is an upper bound.
        case barred(until: BootInstant)
        case deciding
    }

    package var phase: Phase
    package var number: UInt64
    package var cause: Cause
    /// The current holder, which may be this node.
    package var holder: NodeID?
    /// While held: the work under this number must stop by then.
    package var deadline: BootInstant?
    /// Empty until the cluster is ready.
    package var voters: [NodeID] = []
    /// The number of voters that responded recently; `nil` before the first query.
    package var answering: Int?
    /// The number of voters that must agree.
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

// MARK: - Text

extension LeaseStatus {
    /// A human-readable description of the cause.
    ///
    /// - Parameter name: returns a node's display name.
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
        case .tooManyNames:
            return "all \(LeaseRecord.nameLimit) lease names are in use; reuse a name, or run "
                + "`edgevpn-swift cluster appoint` with the owner key on one of: \(deciders)"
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
