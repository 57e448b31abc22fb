/// Decides whether advice that discards data may be given yet. Every reported remedy passes it.
///
/// A machine that does not respond looks lost, but may only be booting, or may not have admitted
/// this node yet.
package struct DiscardGuard: Hashable, Sendable {
    /// Whether machines that were powered on together with this one may still be booting.
    package var hasJustStarted: Bool = false
    /// Whether a server that does not respond may be booting.
    package var isServerBooting: Bool = false
    /// Whether the list of servers may be outdated, or has one that may still be discovered.
    package var isMemberListDoubtful: Bool = false
    /// Whether the node has seen conflicting clusters, which waiting does not resolve.
    package var hasConflict: Bool = false
    package var isOnlyServer: Bool = false

    package init() {}

    /// Whether the servers have been absent for long enough to give up the whole cluster.
    package var mayReplaceCluster: Bool { !hasJustStarted && !isServerBooting }

    /// Whether a restore may leave out the servers that do not respond.
    package var mayDropServers: Bool { !isMemberListDoubtful && !isServerBooting }

    /// Removes the steps that would discard data on too little evidence.
    package func filter(_ remedy: Remedy) -> Remedy {
        var result = remedy
        result.steps.removeAll { !$0.actions.allSatisfy(permits) }
        return result
    }

    private func permits(_ action: Remedy.Action) -> Bool {
        guard case .run(let command, let target) = action, action.loss != nil else { return true }
        return switch command {
        case .clusterRestore(let lost): lost.isEmpty || mayDropServers
        case .clusterRejoin: !isOnlyServer || target != .thisMachine
        // These answer damage or a conflict that a machine has observed.
        case .clusterRestoreSnapshot, .clusterKeep: true
        default: mayReplaceCluster || hasConflict
        }
    }
}
