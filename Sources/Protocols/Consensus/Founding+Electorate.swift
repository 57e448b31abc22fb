import MeshBase

/// What a node knows of machines that could vote and do not, and of what its voters can say.
struct Electorate: Hashable, Sendable {
    /// A machine that holds the founding token and has no vote that is known here.
    struct Candidate: Hashable, Sendable {
        var heardAt: BootInstant
        /// It says that it votes; its certificate is still on its way.
        var votes: Bool
        /// Its place in the order of this generation.
        var weight: Bytes32
    }

    private(set) var candidates: [NodeID: Candidate] = [:]
    /// When a machine was heard that was not known before.
    private(set) var newestArrival: BootInstant
    /// When somebody last said that the cluster exists.
    var clusterHeardAt: BootInstant?
    /// Voters whose promises name the voters that they know.
    var namingVoters: Set<NodeID> = []
    /// This node became a voter and has no certificate that says so.
    var lacksCertificate = false

    /// Twice the largest policy's voters. Who would be further behind in the order asks nobody here.
    static let candidateLimit = 128

    init(at now: BootInstant) { newestArrival = now }

    /// - Parameter weight: computed for a machine that is new here.
    mutating func hear(
        _ node: NodeID, votes: Bool, at now: BootInstant, weight: () -> Bytes32
    ) {
        if let known = candidates[node] {
            candidates[node] = Candidate(heardAt: now, votes: votes, weight: known.weight)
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
        candidates[node] = Candidate(heardAt: now, votes: votes, weight: weight)
    }

    mutating func forget(_ node: NodeID) { candidates[node] = nil }

    /// The order is another one in each generation.
    mutating func forgetAll() { candidates = [:] }

    func fingerprint(into fingerprint: inout Fingerprint) {
        for node in candidates.keys.sorted() {
            fingerprint.mix(node)
            fingerprint.mix(candidates[node]?.heardAt)
            fingerprint.mix(candidates[node]?.votes ?? false)
        }
        fingerprint.mix(newestArrival)
        fingerprint.mix(clusterHeardAt)
        for node in namingVoters.sorted() { fingerprint.mix(node) }
        fingerprint.mix(lacksCertificate)
    }
}

/// Who votes when more machines hold the founding token than the policy counts on.
///
/// 1. Every machine begins without a vote and says in its probes that it could have one.
/// 2. It becomes a voter when it hears enough machines for a decision, nearly all voters and
///    machines that it has heard of, and the policy has room for it.
/// 3. Should there be more than T + f voters all the same, since groups met that had not heard of
///    each other, all but f of them have to agree (``GenesisPolicy/quorum(knowing:)``).
extension Founding {
    /// Whether this node could vote and does not yet.
    package var isCandidate: Bool {
        guard let policy, configuration.mayBecomeVoter, !configuration.isVoter,
            configuration.isDurable, !record.isAmnesiac, !record.hasContradiction,
            recordProblem == nil, !isReady
        else { return false }
        if policy.quorum > 1 { return true }
        // One vote decides, so nobody may take it by himself.
        return policy.mode == .designated(node) || operatorWantsInit
    }

    /// How many voters have to agree, by all that are known here.
    var quorum: Int { quorum(knowing: record.voters.count) }

    func quorum(knowing known: Int) -> Int {
        guard let policy else { return .max }
        let count = rules.countsKnownVoters ? policy.quorum(knowing: known) : policy.quorum
        return count + rules.quorumOffset
    }

    /// How many votes prove a decision to others: who made it saw to the rest.
    var provingQuorum: Int { (policy?.quorum ?? .max) + (policy == nil ? 0 : rules.quorumOffset) }

    /// Since when somebody must have been heard to be here: three probes ago, as one may get lost.
    private func presence(at now: BootInstant) -> BootInstant {
        now - (settles(at: now) ? timing.slowProbeInterval : timing.probeInterval) * 3
    }

    /// Machines that vote or could, were heard lately, and cannot be reached now.
    func absentMachines(at now: BootInstant) -> Int {
        let recent = presence(at: now)
        func isAbsent(_ node: NodeID, _ heardAt: BootInstant) -> Bool {
            (heardAt < recent || !isReachable(node)) && now - heardAt < timing.absence
        }
        return electorate.candidates.count {
            isAbsent($0.key, $0.value.heardAt) && !isVoter($0.key)
        }
            + reports.count { $0.value.status.votes && isAbsent($0.key, $0.value.at) }
    }

    /// Machines that vote or could and were heard lately, this node included.
    func presentMachines(at now: BootInstant) -> Int {
        let recent = presence(at: now)
        let candidates = electorate.candidates.count {
            !isVoter($0.key) && $0.value.heardAt >= recent
        }
        return answering(at: now) + candidates + (isCandidate ? 1 : 0)
    }

    /// Why this node does not become a voter now; `nil` when it should.
    func electorateObstacle(at now: BootInstant) -> ElectorateObstacle? {
        guard let policy, isCandidate else { return .notAllowed }
        guard rules.choosesVoters, policy.quorum > 1 else { return nil }
        if let heard = electorate.clusterHeardAt, now - heard < timing.absence {
            return .clusterExists
        }
        let recent = presence(at: now)
        let others = record.voters.count { $0 != node }
        let silentVoters = record.voters.count {
            $0 != node && (!isReachable($0) || reports[$0].map { $0.at < recent } ?? true)
        }
        func isPresent(_ peer: NodeID, _ candidate: Electorate.Candidate) -> Bool {
            candidate.heardAt >= recent && !isVoter(peer) && isReachable(peer)
        }
        let heard = 1 + others - silentVoters + electorate.candidates.count(where: isPresent)
        if heard < policy.quorum {
            return .tooFewMachines(heard, of: policy.voterLimit, needed: policy.quorum)
        }
        if silentVoters > policy.diskLosses { return .silentVoters(silentVoters) }
        let absent = absentMachines(at: now)
        if absent > policy.diskLosses { return .absentMachines(absent) }
        let own = rendezvousWeight(of: node)
        let ahead = electorate.candidates.count {
            ($0.value.votes || $0.value.weight < own) && isPresent($0.key, $0.value)
        }
        if record.voters.count + ahead >= policy.identityLimit { return .enoughOthers }
        if heard < policy.voterLimit, now < observationEnd {
            return .observing(heard, of: policy.voterLimit)
        }
        if now < electorate.newestArrival + timing.settling { return .arrivals }
        return nil
    }

    /// When time alone may remove the obstacle.
    var electorateDue: BootInstant? {
        guard isCandidate else { return nil }
        return earlier(ahead(electorate.newestArrival + timing.settling), ahead(observationEnd))
    }

    mutating func becomeVoterIfDue(at now: BootInstant, into actions: inout [FoundingAction]) {
        if isCandidate, electorateObstacle(at: now) == nil {
            configuration.isVoter = true
            electorate.lacksCertificate = true
            if !record.voters.contains(node) { record.voters.append(node) }
            save(into: &actions)
            hurryProbe(at: now)
        }
        if electorate.lacksCertificate {
            electorate.lacksCertificate = false
            actions.append(.becomeVoter)
        }
    }

    /// Takes what a machine says that is not known as a voter.
    mutating func noteCandidate(_ node: NodeID, _ status: PeerStatus, at now: BootInstant) {
        guard status.votes || status.mayFound, !isReady else { return electorate.forget(node) }
        let (meshID, generation) = (configuration.meshID, record.generation)
        electorate.hear(node, votes: status.votes, at: now) {
            Self.rendezvousWeight(of: node, meshID: meshID, generation: generation)
        }
    }

    /// A voter whose promises name the voters that it knows (a capability of its first contact).
    package mutating func voterNamesVoters(_ node: NodeID) {
        guard electorate.namingVoters.count < Self.furtherVoterLimit else { return }
        electorate.namingVoters.insert(node)
    }

    package func knowsNamingVoter(_ node: NodeID) -> Bool { electorate.namingVoters.contains(node) }

    /// Whether a promise of `peer` that names no voters counts: it does not know better, or nothing
    /// else arrives.
    func countsPlainPromise(of peer: NodeID) -> Bool {
        !electorate.namingVoters.contains(peer) || failures > 1
    }
}

extension NodeID {
    /// Enough of an identity to count it: 6 bytes.
    package var shortKey: UInt64 { bytes.prefix64 >> 16 }
}
