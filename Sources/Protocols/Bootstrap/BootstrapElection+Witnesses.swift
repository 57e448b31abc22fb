import MeshBase

/// Agents that vote. Kairos counts workers toward `minimum_nodes`, so one master may be the only
/// machine that can be the founder.
///
/// 1. An agent with a policy from its configuration advertises itself as a *witness*.
/// 2. Machines with `role: server` become voters once they are a ``BootstrapPolicy/serverQuorum``.
/// 3. They request votes from as many witnesses as the quorum lacks.
///
/// Step 2 keeps the servers of one cluster from each bootstrapping with their own agents. The
/// number of machines with `role: auto` is unknown, so they use no witnesses.
extension BootstrapElection {
    /// Whether this node becomes a voter at another voter's request.
    package var isWitness: Bool { configuration.mayWitness && canBecomeVoter }

    /// The witnesses that this node may count toward the quorum, by rank.
    func availableWitnesses(at now: BootInstant) -> [NodeID] {
        guard let policy, ownStatus.mustServe, !voterSelection.witnesses.isEmpty else { return [] }
        let founders =
            1 + freshReports(at: now).count { $0.status.mustServe }
            + presentCandidates(at: now).count { $0.status.mustServe }
        guard founders >= policy.serverQuorum else { return [] }
        return voterSelection.witnesses.filter { probes.isReachable($0) && !isVoter($0) }
            .map { (rendezvousWeight(of: $0), $0) }.sorted(by: <).map(\.1)
    }

    /// The witnesses whose votes the quorum lacks.
    func neededWitnesses(at now: BootInstant) -> [NodeID] {
        guard let policy, !voterSelection.witnesses.isEmpty, canVote, now >= observationEnd else {
            return []
        }
        let candidates = presentCandidates(at: now).count
        let missing = quorum - 1 - reachableVoters.count - candidates
        let room = policy.identityLimit - record.voters.count - candidates
        return Array(availableWitnesses(at: now).prefix(max(0, min(missing, room))))
    }

    mutating func noteWitnessStatus(
        _ status: PeerStatus, of peer: NodeID, _ context: inout BootstrapContext
    ) {
        if !status.isWitness {
            voterSelection.witnesses.remove(peer)
        } else if voterSelection.witnesses.count < VoterSelection.candidateLimit {
            voterSelection.witnesses.insert(peer)
        }
        if status.needsVote, isWitness, isVoter(peer) { becomeVoter(&context) }
    }
}
