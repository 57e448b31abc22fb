import MeshBase

/// Tracks the nodes that could become voters.
struct VoterSelection: Hashable, Sendable {
    /// A node that has the bootstrap token and is not known to be a voter.
    struct Candidate: Hashable, Sendable {
        var heardAt: BootInstant
        /// It may report being a voter, although its certificate has not arrived yet.
        var status: PeerStatus
        /// Its rendezvous hash, which ranks it in this generation.
        var weight: Bytes32
    }

    private(set) var candidates: [NodeID: Candidate] = [:]
    /// At most ``candidateLimit``; see BootstrapElection+Witnesses.
    var witnesses: Set<NodeID> = []
    /// When a new node was last discovered.
    private(set) var newestArrival: BootInstant
    /// When a peer last reported that the cluster exists.
    var clusterReportedAt: BootInstant?
    /// Whether this node became a voter and still needs its voter certificate.
    var lacksCertificate = false

    /// Twice the largest policy's voter count. Lower-ranked nodes are not tracked.
    static let candidateLimit = 128

    init(at now: BootInstant) { newestArrival = now }

    /// - Parameter weight: called only for a new node.
    mutating func receive(
        _ node: NodeID, status: PeerStatus, at now: BootInstant, weight: () -> Bytes32
    ) {
        if let known = candidates[node] {
            candidates[node] = Candidate(heardAt: now, status: status, weight: known.weight)
            return
        }
        newestArrival = now
        let weight = weight()
        if candidates.count >= Self.candidateLimit,
            let last = candidates.max(by: { $0.value.weight < $1.value.weight })
        {
            guard weight < last.value.weight else { return }
            candidates[last.key] = nil
        }
        candidates[node] = Candidate(heardAt: now, status: status, weight: weight)
    }

    mutating func forget(_ node: NodeID) { candidates[node] = nil }

    /// Clears the candidates, because each generation ranks them differently.
    mutating func forgetAll() { candidates = [:] }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for node in candidates.keys.sorted() {
            fingerprint.mix(node)
            fingerprint.mix(candidates[node]?.heardAt)
            fingerprint.mix(candidates[node]?.status.votes ?? false)
        }
        for node in witnesses.sorted() { fingerprint.mix(node) }
        fingerprint.mix(newestArrival)
        fingerprint.mix(clusterReportedAt)
        fingerprint.mix(lacksCertificate)
    }
}

/// Voter selection when more machines have the bootstrap token than the policy expects.
///
/// 1. Every node starts as a non-voter and advertises its eligibility in its probes.
/// 2. It becomes a voter once it can reach a quorum and nearly all known voters and candidates, and
///    the policy has room for it.
/// 3. If there are still more than T + f voters, because partitioned groups merged, all but f of
///    them must agree (``BootstrapPolicy/quorum(knowing:)``).
extension BootstrapElection {
    /// Whether this node is eligible to vote but is not a voter yet.
    package var isEligible: Bool { configuration.mayBecomeVoter && canBecomeVoter }

    /// Whether this node becomes a voter as soon as the bootstrap needs one.
    package var isCandidate: Bool {
        guard let policy, isEligible else { return false }
        if policy.quorum > 1 { return true }
        // With a quorum of one, a node must not make itself the voter.
        return policy.mode == .designated(node) || operatorWantsInit
    }

    var canBecomeVoter: Bool {
        policy != nil && !configuration.isVoter && configuration.isDurable && !record.hasLostVotes
            && !record.hasContradiction && recordProblem == nil && !isReady
            && record.appointment == nil
    }

    /// Whether a node has its turn before this one. The founder takes a server slot, so machines
    /// that must be servers come first.
    func isAhead(_ status: PeerStatus, weight: Bytes32) -> Bool {
        status.mustServe == configuration.mustServe
            ? weight < rendezvousWeight(of: node) : status.mustServe
    }

    func presentCandidates(at now: BootInstant) -> [VoterSelection.Candidate] {
        let recent = presence(at: now)
        return voterSelection.candidates.compactMap {
            $1.heardAt >= recent && !isVoter($0) && probes.isReachable($0) ? $1 : nil
        }
    }

    /// Returns as many of the candidates as may become voters, by rank. A candidate that reaches
    /// these can form a quorum with them, or learns that it is not needed.
    package func leading(among candidates: [NodeID]) -> Set<NodeID> {
        let ranked = candidates.map { (rendezvousWeight(of: $0), $0) }.sorted(by: <)
        return Set(ranked.prefix(policy?.identityLimit ?? 0).map(\.1))
    }

    /// The quorum, given the voters that this node knows.
    var quorum: Int { quorum(knowing: voters.count) }

    func quorum(knowing known: Int) -> Int {
        guard let policy = votingPolicy else { return .max }
        let count = rules.countsKnownVoters ? policy.quorum(knowing: known) : policy.quorum
        return count + rules.quorumOffset
    }

    /// The number of votes in a valid certificate. The proposer enforces any larger quorum.
    var certificateQuorum: Int {
        (votingPolicy?.quorum ?? .max) + (policy == nil ? 0 : rules.quorumOffset)
    }

    /// The cutoff for counting a node as present: three probe intervals ago, to tolerate loss.
    private func presence(at now: BootInstant) -> BootInstant {
        now - (isPastDiscovery(at: now) ? timing.slowProbeInterval : timing.probeInterval) * 3
    }

    /// Counts the voters and candidates that were seen recently but are now unreachable.
    func absentMachines(at now: BootInstant) -> Int {
        let recent = presence(at: now)
        func isAbsent(_ node: NodeID, _ heardAt: BootInstant) -> Bool {
            (heardAt < recent || !probes.isReachable(node)) && now - heardAt < timing.absence
        }
        return voterSelection.candidates.count {
            isAbsent($0.key, $0.value.heardAt) && !isVoter($0.key)
        }
            + probes.reports.count { $0.value.status.votes && isAbsent($0.key, $0.value.at) }
    }

    /// Counts the voters and candidates that were seen recently, including this node.
    func presentMachines(at now: BootInstant) -> Int {
        let recent = presence(at: now)
        let candidates = voterSelection.candidates.count {
            !isVoter($0.key) && $0.value.heardAt >= recent
        }
        return answering(at: now) + candidates + (isCandidate ? 1 : 0)
    }

    /// Why this node does not become a voter now; `nil` when it should.
    func voterSelectionObstacle(at now: BootInstant) -> VoterSelectionObstacle? {
        guard let policy, isCandidate else { return .notAllowed }
        // The search is reported last, because too few machines are the more lasting obstacle.
        if priorClusterObstacle == .clusterExists { return .clusterExists }
        return electorateObstacle(under: policy, at: now) ?? priorClusterObstacle
    }

    private func electorateObstacle(under policy: BootstrapPolicy, at now: BootInstant)
        -> VoterSelectionObstacle?
    {
        if foreignOutcome != nil { return .clusterExists }
        if !policyRivals.isEmpty { return .otherPolicy }
        guard rules.choosesVoters, policy.quorum > 1 else { return nil }
        if let heard = voterSelection.clusterReportedAt, now - heard < timing.absence {
            return .clusterExists
        }
        let recent = presence(at: now)
        let others = record.voters.count { $0 != node }
        let silentVoters = record.voters.count {
            $0 != node
                && (!probes.isReachable($0) || probes.reports[$0].map { $0.at < recent } ?? true)
        }
        let candidates = presentCandidates(at: now)
        let heard = 1 + others - silentVoters + candidates.count
        if heard < policy.quorum, heard + availableWitnesses(at: now).count < policy.quorum {
            return .tooFewMachines(heard, of: policy.voterLimit, needed: policy.quorum)
        }
        if silentVoters > policy.diskLosses { return .silentVoters(silentVoters) }
        let absent = absentMachines(at: now)
        if absent > policy.diskLosses { return .absentMachines(absent) }
        let ahead = candidates.count { $0.status.votes || isAhead($0.status, weight: $0.weight) }
        if record.voters.count + ahead >= policy.identityLimit { return .enoughOthers }
        if heard < policy.voterLimit, now < observationEnd {
            return .observing(heard, of: policy.voterLimit)
        }
        // More machines than the token counts may be an addition to a cluster that has not reached
        // them yet.
        if heard > policy.voterLimit, now < observationEnd { return .arrivals }
        if now < voterSelection.newestArrival + timing.settling { return .arrivals }
        return nil
    }

    /// When the obstacle may clear without any input.
    var voterSelectionDue: BootInstant? {
        guard isCandidate else { return nil }
        return earlier(ahead(voterSelection.newestArrival + timing.settling), ahead(observationEnd))
    }

    mutating func becomeVoterIfDue(_ context: inout BootstrapContext) {
        if isCandidate, voterSelectionObstacle(at: context.now) == nil {
            becomeVoter(&context)
        }
        if voterSelection.lacksCertificate {
            voterSelection.lacksCertificate = false
            context.act(.becomeVoter)
        }
    }

    mutating func becomeVoter(_ context: inout BootstrapContext) {
        configuration.isVoter = true
        voterSelection.lacksCertificate = true
        if !record.voters.contains(node) { record.voters.append(node) }
        save(&context)
        probes.scheduleEarly(at: context.now)
    }

    /// Records the status of a node that is not known to be a voter.
    mutating func noteCandidate(_ node: NodeID, _ status: PeerStatus, at now: BootInstant) {
        guard status.votes || status.mayFound, !isReady else { return voterSelection.forget(node) }
        let (meshID, generation) = (configuration.meshID, record.generation)
        voterSelection.receive(node, status: status, at: now) {
            Self.rendezvousWeight(of: node, meshID: meshID, generation: generation)
        }
    }
}

extension NodeID {
    /// A 6-byte prefix of the ID, enough to count distinct nodes.
    package var shortKey: UInt64 { bytes.prefix64 >> 16 }
}
