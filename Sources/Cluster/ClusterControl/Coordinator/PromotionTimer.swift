import ClusterModel
import MeshBase

/// Decides when to promote this agent to replace a server that left or was removed. The agent stops, archives its
/// data and rejoins as a server. If another machine takes the slot first, it rejoins as an agent.
struct PromotionTimer: Sendable {
    /// When this agent became the candidate to replace a missing server.
    private(set) var candidateSince: BootInstant?
    /// Whether this former agent is rejoining as a server.
    private(set) var isBeingPromoted = false

    /// Returns whether the promotion is due, because this agent has been the candidate for long enough.
    mutating func update(
        isCandidate: Bool, isSuccessor: Bool, at now: BootInstant
    ) -> Bool {
        candidateSince = isCandidate ? candidateSince ?? now : nil
        guard let candidateSince else { return false }
        let delay = isSuccessor ? ClusterTiming.successionDelay : ClusterTiming.promotionDelay
        return now - candidateSince >= delay
    }

    mutating func begin() {
        candidateSince = nil
        isBeingPromoted = true
    }

    /// Ends the promotion, once this machine has joined in any role.
    mutating func finish() { isBeingPromoted = false }
}
