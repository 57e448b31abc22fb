/// What a node knows about a cluster whose bootstrap certificate it has not received.
package enum PriorCluster: String, Hashable, Sendable {
    /// The node has looked for a cluster, or need not look, and has no evidence of one.
    case notFound = "not-found"
    case searching
    case found

    /// Why the node must not begin a bootstrap.
    var obstacle: VoterSelectionObstacle? {
        switch self {
        case .notFound: nil
        case .searching: .searching
        case .found: .clusterExists
        }
    }
}

extension BootstrapElection {
    /// Whether a bootstrap by this node could duplicate a cluster that it does not know.
    ///
    /// Every later generation follows from an operator's order or from a decision of the voters. Named
    /// voters are one fixed group, and no other holder of the token may be able to block them.
    package var dependsOnPriorCluster: Bool {
        guard let policy, policy.mode != .voters else { return false }
        return record.generation == 1 && record.appointment == nil && claimOwner == nil && !isReady
    }

    var priorClusterObstacle: VoterSelectionObstacle? {
        dependsOnPriorCluster ? priorCluster.obstacle : nil
    }
}
