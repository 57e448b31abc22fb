import MeshBase

extension BootstrapElection {
    /// Registers a voter whose certificate was verified. Votes from unregistered nodes do not
    /// count.
    package mutating func voterSeen(_ voter: NodeID, _ context: inout BootstrapContext) {
        guard policy != nil, !record.voters.contains(voter), !excessVoters.contains(voter) else {
            return
        }
        if hasTooManyVoters || record.voters.count > Self.knownVoterLimit {
            if excessVoters.count < Self.excessVoterLimit { excessVoters.insert(voter) }
            return
        }
        record.voters.append(voter)
        voterSelection.forget(voter)
        save(&context)
        if hasTooManyVoters, let problem = votingProblem {
            abortEverything(reason: problem, &context)
            context.act(.alarm(.tooManyVoters, problem))
        }
        probes.scheduleEarly(at: context.now)
        advance(&context)
    }

    /// Four times the largest policy's voter count. The alarm is raised long before this.
    static let excessVoterLimit = 256

    /// Sets the reachable peers. Messages are sent only to them.
    package mutating func setReachable(_ nodes: [NodeID]) {
        probes.setReachable(Set(nodes).subtracting([node]), at: latest)
    }

    /// Reachable voters, ascending.
    var reachableVoters: [NodeID] { reachable.filter { isVoter($0) } }

    var ownStatus: PeerStatus {
        var status = PeerStatus(
            votes: canVote, mayFound: isCandidate || bootstrapProblem == nil && canVote,
            hasLocalData: hasForeignData, knowsClaim: record.claim.certificate != nil,
            knowsOutcome: record.outcome.certificate != nil)
        status.mustServe = status.mayFound && configuration.mustServe
        status.isWitness = isWitness
        return status
    }

    mutating func probeIfDue(_ context: inout BootstrapContext) {
        let now = context.now
        guard let due = probes.deadline, due <= now else { return }
        let isBusy = record.claim.certificate == nil || isOwner
        let isIdle = configuration.isBystander && record.claim.certificate == nil
        let interval =
            isBusy && !isPastDiscovery(at: now)
            ? timing.probeInterval : isIdle ? timing.idleProbeInterval : timing.slowProbeInterval
        let jitter = Double.random(in: 0.9...1.1, using: &context.random)
        probes.beginRound(at: now, nextAfter: interval * jitter)
        var status = ownStatus
        for peer in probeTargets() { send(.probe(status), to: peer, &context) }
        status.needsVote = true
        for witness in neededWitnesses(at: now) {
            send(.probe(status), to: witness, &context)
        }
    }

    /// Whether the initial discovery period is over.
    func isPastDiscovery(at now: BootInstant) -> Bool { now >= observationEnd + timing.observation }

    /// Every voter, plus a few non-voters in rotation, because they also store certificates and may
    /// become voters.
    private mutating func probeTargets() -> [NodeID] {
        let others = reachable.filter { !isVoter($0) }
        let share = isCandidate ? Self.candidateProbes : 4
        return reachableVoters + probes.takeTurn(among: others, share: share)
    }

    /// A typical bootstrap has fewer machines than this, so each probe round covers all of them.
    private static let candidateProbes = 32

    mutating func receiveStatus(
        _ status: PeerStatus, generation: UInt32, isProbe: Bool, from peer: NodeID,
        _ context: inout BootstrapContext
    ) {
        let now = context.now
        if isVoter(peer) {
            probes.reports[peer] = PeerReport(status: status, at: now)
        } else {
            noteCandidate(peer, status, at: now)
        }
        noteWitnessStatus(status, of: peer, &context)
        if status.knowsOutcome, !isReady { voterSelection.clusterReportedAt = now }
        if isProbe {
            send(.status(ownStatus), to: peer, &context)
        }
        // A ready node stops probing, so its response is the only chance to send it a new
        // generation.
        if isProbe || generation < record.generation {
            pushCertificates(
                to: peer, generation: generation, knowsClaim: status.knowsClaim,
                knowsOutcome: status.knowsOutcome, &context)
        }
        if isBehind(generation: generation, status: status) { probes.scheduleEarly(at: now) }
    }

    private func isBehind(generation: UInt32, status: PeerStatus) -> Bool {
        if generation != record.generation { return generation > record.generation }
        return (status.knowsClaim && record.claim.certificate == nil)
            || (status.knowsOutcome && record.outcome.certificate == nil)
    }

    private func isFresh(_ report: PeerReport, at now: BootInstant) -> Bool {
        report.status.votes && record.appointment == nil && now - report.at <= timing.statusLifetime
    }

    /// Fresh reports of voters, ascending by node.
    func freshReports(at now: BootInstant) -> [(node: NodeID, status: PeerStatus)] {
        probes.reports.compactMap { isFresh($0.value, at: now) ? ($0.key, $0.value.status) : nil }
            .sorted { $0.node < $1.node }
    }

    /// Counts the responsive voters, including this node.
    func answering(at now: BootInstant) -> Int {
        probes.reports.values.count { isFresh($0, at: now) } + (canVote ? 1 : 0)
    }
}
