import MeshBase

/// Promoting an agent to replace a server that left or was removed. The agent stops, archives its
/// data and rejoins as a server. If another machine takes the slot first, it rejoins as an agent.
extension ClusterCoordinator {
    /// Starts the promotion once this agent has been the candidate for long enough.
    mutating func promoteIfDue(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        guard case .running(let cluster, .agent) = stage, configuration.role == .auto,
            founding.readyCluster == cluster, observed.last != nil,
            // Cheap check first: this runs on every input, and the next line scans all machines.
            knownMembers.count < wantedServers,
            evidence(at: now.boot).agentPromotion == .promotionCandidate(configuration.node)
        else {
            promotionCandidateSince = nil
            return
        }
        let since = promotionCandidateSince ?? now.boot
        promotionCandidateSince = since
        guard pending == nil, now.boot - since >= ClusterTiming.promotionDelay else { return }
        promotionCandidateSince = nil
        isBeingPromoted = true
        publishNotReady(into: &actions)
        let reason = "this agent is being promoted to server"
        enter(.archivingData(generation: cluster.generation, reason: reason), at: now)
        advance(at: now, random: &random, into: &actions)
    }
}
