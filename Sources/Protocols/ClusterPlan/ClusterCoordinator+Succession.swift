import MeshBase

/// An agent takes the place of a server that left or was removed: it stops, renames its data and joins
/// again, and the servers admit it as one of them in place of the agent that it was. Should another
/// machine have been faster, it is an agent again.
extension ClusterCoordinator {
    /// Begins when this agent has been the one whose turn it is for long enough.
    mutating func succeedIfDue(
        at now: Now, random: inout SeededGenerator, into actions: inout [ClusterAction]
    ) {
        guard case .running(let cluster, .agent) = stage, configuration.role == .auto,
            founding.readyCluster == cluster, observed.last != nil,
            // Asked with every input; what follows looks at every machine.
            knownMembers.count < wantedServers,
            evidence(at: now.boot).succession == .heir(configuration.node)
        else {
            heirSince = nil
            return
        }
        let since = heirSince ?? now.boot
        heirSince = since
        guard pending == nil, now.boot - since >= ClusterTiming.successionDelay else { return }
        heirSince = nil
        isSucceeding = true
        withdrawFacts(into: &actions)
        let reason = "this agent is being promoted to server"
        enter(.settingAside(generation: cluster.generation, reason: reason), at: now)
        advance(at: now, random: &random, into: &actions)
    }
}
