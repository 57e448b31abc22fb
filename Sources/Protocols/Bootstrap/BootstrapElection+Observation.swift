import MeshBase

/// A voter's last status, and when it arrived.
struct PeerReport: Hashable, Sendable {
    var status: PeerStatus
    var at: BootInstant
}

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
        scheduleEarlyProbe(at: context.now)
        advance(&context)
    }

    /// Four times the largest policy's voter count. The alarm is raised long before this.
    static let excessVoterLimit = 256

    /// Sets the reachable peers. Messages are sent only to them.
    package mutating func setReachable(_ nodes: [NodeID]) {
        let sorted = Set(nodes).subtracting([node]).sorted()
        guard sorted != reachable else { return }
        let isNew = sorted.contains { !isReachable($0) }
        reachable = sorted
        if isNew { scheduleEarlyProbe(at: latest) }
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

    /// Keeps reachability changes from causing a flood of probes.
    private static let probeSpacing = Duration.milliseconds(200)

    mutating func scheduleEarlyProbe(at now: BootInstant) {
        let earliest = lastProbe.map { $0 + Self.probeSpacing } ?? now
        nextProbe = min(nextProbe, max(earliest, now))
    }

    mutating func probeIfDue(_ context: inout BootstrapContext) {
        let now = context.now
        guard now >= nextProbe, !reachable.isEmpty else { return }
        let isBusy = record.claim.certificate == nil || isOwner
        let isIdle = configuration.isBystander && record.claim.certificate == nil
        let interval =
            isBusy && !isPastDiscovery(at: now)
            ? timing.probeInterval : isIdle ? timing.idleProbeInterval : timing.slowProbeInterval
        nextProbe = now + interval * Double.random(in: 0.9...1.1, using: &context.random)
        lastProbe = now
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
        var chosen: [NodeID] = []
        for offset in 0..<min(others.count, share) {
            chosen.append(others[(probeCursor + offset) % others.count])
        }
        probeCursor = others.isEmpty ? 0 : (probeCursor + chosen.count) % others.count
        return reachableVoters + chosen
    }

    /// A typical bootstrap has fewer machines than this, so each probe round covers all of them.
    private static let candidateProbes = 32

    mutating func receiveStatus(
        _ status: PeerStatus, generation: UInt32, isProbe: Bool, from peer: NodeID,
        _ context: inout BootstrapContext
    ) {
        let now = context.now
        if isVoter(peer) {
            reports[peer] = PeerReport(status: status, at: now)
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
        if isBehind(generation: generation, status: status) { scheduleEarlyProbe(at: now) }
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
        reports.compactMap { isFresh($0.value, at: now) ? ($0.key, $0.value.status) : nil }
            .sorted { $0.node < $1.node }
    }

    /// Counts the responsive voters, including this node.
    func answering(at now: BootInstant) -> Int {
        reports.values.count { isFresh($0, at: now) } + (canVote ? 1 : 0)
    }
}
