import MeshBase
import Voting

/// Elects the one node that bootstraps the mesh's cluster.
///
/// 1. Observe: probe peers and learn existing decisions (BootstrapElection+Observation).
/// 2. Claim: write `claim[g]` with a quorum of durable voters (BootstrapElection+Proposing, +Voting).
/// 3. Hold: the owner collects q fresh grants, starts its datastore, and stops it if the deadline
///    passes (BootstrapElection+Ownership).
/// 4. Outcome: write `outcome[g]`: ready, which is final, or abandoned, which opens g + 1.
/// 5. Prove: a decision is distributed as q signatures that any node can verify
///    (BootstrapElection+Certificates).
///
/// Any two quorums share a voter with durable state, so a register has at most one value. A voter
/// that grants a hold rejects `abandoned` for longer than the owner's datastore may run. See
/// docs/development/protocols/founding.md for the rules and their limits.
package struct BootstrapElection: Sendable {
    package internal(set) var configuration: BootstrapConfiguration
    /// The policy in effect, which may differ from the configured one; see BootstrapElection+Policies.
    package internal(set) var policy: BootstrapPolicy?
    let signer: any VoteSigner
    var record: BootstrapRecord
    /// Set if the restored record belongs to another mesh, node or policy. The record is then
    /// neither used nor overwritten.
    let recordProblem: String?
    var hasSaved = false
    /// The votes as last persisted.
    var savedAcceptors: [RegisterKind: Acceptor] = [:]
    /// The time of the last call, for the view.
    var latest: BootInstant

    // Observation
    var observingSince: BootInstant
    var probes: StatusProbes
    /// Voters seen after the too-many-voters alarm. Used only to verify signatures.
    var excessVoters: Set<NodeID> = []
    /// When each voter or possible founder with another policy last sent a message.
    var rivalSeenAt: [NodeID: BootInstant] = [:]
    var foreignOutcome: (policy: BootstrapPolicy, certificate: DecisionCertificate)?
    var tally = VoteTally()
    var voterSelection: VoterSelection
    package internal(set) var priorCluster: PriorCluster = .notFound
    /// Not persisted here; reloaded from the ledger after each start.
    var choice: SplitBrainChoice?
    /// The newest appointments of these duties, which are also reloaded from the ledger.
    package internal(set) var leaseAppointment: Appointment?
    package internal(set) var endorsement: Appointment?
    var orders: HeldOrders = HeldOrders()
    /// See ``BootstrapInput/split(_:)``.
    package internal(set) var isSplit: Bool = false
    var contest: (alarmAt: BootInstant, isAlarmRaised: Bool)?

    // Voting
    /// This voter rejects `abandoned` until then, because it granted a hold.
    var grantedUntil: BootInstant
    /// It also rejects `abandoned` until then, because it may have granted a hold before a restart.
    let startBarrier: BootInstant

    // Proposing
    var proposal: ActiveProposal?
    var proposalDue: BootInstant?
    /// No proposals until then, because another node is proposing or an attempt failed.
    var backoffUntil: BootInstant = .zero
    var failures = 0
    var highestRound: UInt32 = 0
    var operatorWantsInit = false
    var operatorWantsTakeover = false

    // Ownership
    var hold: HoldRequest?
    var start: DatastoreStart?
    var retryStartAt: BootInstant = .zero
    /// Whether a voter accepted `abandoned`. The owner then helps to complete the abandonment.
    var sawAbandonment = false
    var ownerLastSeenAt: BootInstant
    var fenceRequested = false
    var wasFenced = false
    /// A datastore needs an IPv4 address of the mesh; see ``BootstrapInput/addressable(_:)``.
    var lacksAddress = false
    /// See ``BootstrapInput/runnable(_:)``.
    var lacksDatastore = false
    /// See ``BootstrapInput/founders(_:)``.
    var allowedFounders: Set<NodeID>?
    var lastFailure: String?

    /// - Parameters:
    ///   - restored: the last persisted record; `nil` on the first start.
    ///   - now: the start time. This voter rejects `abandoned` for the next 2L.
    package init(
        configuration: BootstrapConfiguration, restored: BootstrapRecord?, at now: BootInstant,
        signer: any VoteSigner, recordProblem: String? = nil
    ) {
        self.configuration = configuration
        self.signer = signer
        var policy = configuration.policy.flatMap { $0.problems.isEmpty ? $0 : nil }
        var restored = restored
        if let stored = restored, let hash = policy?.hash, stored.policyHash != hash {
            if stored.isBlank {
                restored?.policyHash = hash
            } else if configuration.hasLocalPolicy {
                policy = BootstrapPolicy.configurable[stored.policyHash] ?? policy
            }
        }
        self.policy = policy
        let fresh = BootstrapRecord(
            meshID: configuration.meshID, node: configuration.node,
            policyHash: policy?.hash ?? .zero)
        self.recordProblem =
            recordProblem ?? restored.flatMap { BootstrapElection.problem(of: $0, expected: fresh) }
        record = self.recordProblem == nil ? restored ?? fresh : fresh
        if configuration.hasLostVotes { record.hasLostVotes = true }
        if configuration.isVoter, !record.voters.contains(configuration.node) {
            record.voters.append(configuration.node)
        }
        voterSelection = VoterSelection(at: now)
        if configuration.mayBecomeVoter || configuration.mayWitness, !configuration.isVoter,
            record.voters.contains(configuration.node)
        {
            // The node became a voter in a previous run, which ended before the certificate was
            // saved.
            self.configuration.isVoter = true
            voterSelection.lacksCertificate = true
        }
        latest = now
        observingSince = now
        probes = StatusProbes(at: now)
        grantedUntil = now
        ownerLastSeenAt = now
        startBarrier =
            configuration.rules.waitsAfterStart ? now + configuration.timing.hold * 2 : now
        if restored != nil, self.recordProblem == nil { noteSavedVotes() }
    }

    /// Restores from the bytes of ``BootstrapAction/persist(_:)``. An unreadable record marks the
    /// node's votes as lost. A record from a later release is left untouched.
    package init(
        configuration: BootstrapConfiguration, restoring bytes: [UInt8]?, at now: BootInstant,
        signer: any VoteSigner
    ) {
        if let bytes, BootstrapRecord.isOfLaterRelease(bytes) {
            self.init(
                configuration: configuration, restored: nil, at: now, signer: signer,
                recordProblem:
                    "a newer release wrote the bootstrap record, so this release cannot vote; "
                    + "reinstall the newer release")
            return
        }
        var configuration = configuration
        let record = bytes.flatMap { try? BootstrapRecord(decoding: $0) }
        if bytes != nil, record == nil { configuration.hasLostVotes = true }
        self.init(configuration: configuration, restored: record, at: now, signer: signer)
    }

    private static func problem(of record: BootstrapRecord, expected: BootstrapRecord) -> String? {
        if record.meshID != expected.meshID {
            return "the state directory belongs to another mesh"
        }
        if record.node != expected.node {
            return "the bootstrap record belongs to another node's identity"
        }
        if record.policyHash != expected.policyHash {
            return "the state directory was created with a different bootstrap policy"
        }
        return nil
    }

    var node: NodeID { configuration.node }
    var policyHash: Bytes32 { record.policyHash }
    var rules: BootstrapRules { configuration.rules }
    var timing: BootstrapTiming { configuration.timing }

    /// The owner of the current generation's certified claim.
    var claimOwner: NodeID? {
        if case .claim(let claim) = record.claim.value { claim.owner } else { nil }
    }

    var isOwner: Bool { claimOwner == node }
    var isReady: Bool { record.outcome.value?.isReady ?? false }

    var hasTooManyVoters: Bool {
        policy != nil && record.appointment == nil && record.voters.count > Self.knownVoterLimit
    }

    /// The most voters that fit in the record and in a promise.
    static let knownVoterLimit = BootstrapRecord.voterLimit - 1

    /// Why this node cannot vote, if it cannot.
    var votingProblem: String? {
        if policy == nil {
            return "the token has no bootstrap policy; create one with `edgevpn-swift token new "
                + "--nodes 3`"
        }
        if let recordProblem { return recordProblem }
        if record.hasLostVotes {
            return "the bootstrap record is damaged: this node has lost its votes and cannot vote "
                + "again with this identity"
        }
        if record.hasContradiction, record.appointment == nil, case .designated = policy?.mode {
            return "split brain: copies of the founder's disk bootstrapped a cluster each"
        }
        if record.hasContradiction {
            return "split brain: two groups of machines bootstrapped a cluster each"
        }
        if isContested, !orders.held.isEmpty { return Self.contestText }
        if record.awaitsSuccessor {
            return
                "an operator chose to keep another cluster; waiting for its bootstrap certificate"
        }
        if let choice, !isReady, choice.generation == record.generation {
            return "an operator chose to keep the cluster of \(choice.founder.short); waiting for "
                + "its bootstrap certificate"
        }
        if let appointed = record.appointment?.node {
            return appointed == node
                ? appointmentProblem : "node \(appointed.short) was appointed as the founder"
        }
        if hasTooManyVoters, let policy {
            return "\(record.voters.count) machines voted, but the token is for "
                + "\(policy.voterLimit); start over with `edgevpn-swift cluster reset` and "
                + "the admin key, or with a new token"
        }
        if isCandidate {
            return voterSelectionObstacle(at: latest)?.text ?? "this machine is about to vote"
        }
        if !configuration.isDurable, configuration.isVoter || configuration.mayBecomeVoter {
            return
                "the state directory is not on persistent storage, so this node cannot vote; set "
                + "--state-dir to a directory on a disk"
        }
        if !configuration.isVoter, configuration.mayBecomeVoter, policy?.quorum == 1 {
            return "the token has a single voter; run `edgevpn-swift cluster init` on the machine "
                + "that should bootstrap the cluster"
        }
        if !configuration.isVoter {
            return policy?.mode == .voters
                ? "this node is not a voter; to create a token that makes it one, run "
                    + "`edgevpn-swift token voter ID` with the admin key"
                : "this node is not a voter"
        }
        return nil
    }

    /// Evaluated for every message, so the cheap checks come first.
    var canVote: Bool { !isReady && !isCandidate && votingProblem == nil }

    /// Whether this machine has datastore data that this node's bootstrap did not create.
    var hasForeignData: Bool {
        configuration.hasLocalData && record.startedGeneration == 0
    }

    /// Whether data from an earlier generation is waiting to be archived.
    var hasDataToFence: Bool {
        record.startedGeneration != 0 && record.startedGeneration < record.generation
    }

    /// The reachable peers, sorted.
    package var reachable: [NodeID] { probes.reachable }

    func isVoter(_ node: NodeID) -> Bool {
        record.appointment.map { $0.node == node }
            ?? (record.voters.contains(node) || excessVoters.contains(node))
    }

    /// When to call ``timeout(_:)`` next; `nil` when only input can change anything.
    package var deadline: BootInstant? {
        guard policy != nil else { return nil }
        if !hasSaved || (hasDataToFence && !fenceRequested) { return latest }
        if isReady { return reviewDeadline }
        var next = earlier(rules.obeysDeadline ? start?.deadline : nil, reviewDeadline)
        next = earlier(next, probes.deadline)
        next = earlier(next, hold.map { min($0.resendAt, $0.endsAt) })
        next = earlier(next, proposal.map { min($0.resendAt, $0.endsAt) })
        next = earlier(next, proposalDue)
        next = earlier(next, voterSelectionDue)
        next = earlier(next, ahead(observationEnd))
        next = earlier(next, ahead(retryStartAt))
        next = earlier(next, ahead(resetBarrier))
        next = earlier(next, ahead(takeoverDue))
        if operatorWantsTakeover { next = earlier(next, ahead(max(grantedUntil, startBarrier))) }
        return next
    }

    /// Returns `instant` if it is in the future.
    func ahead(_ instant: BootInstant?) -> BootInstant? {
        instant.flatMap { $0 > latest ? $0 : nil }
    }

    var observationEnd: BootInstant { observingSince + timing.observation }

    /// Handles expired timers.
    package mutating func timeout(_ context: inout BootstrapContext) {
        advance(&context)
    }

    /// Performs all work that is due. Every entry point ends here.
    mutating func advance(_ context: inout BootstrapContext) {
        latest = context.now
        guard policy != nil else { return }
        if !hasSaved {
            save(&context)
            // A datastore left running by a previous run has no valid hold.
            if isOwner, !isReady, record.startedGeneration == record.generation {
                context.act(.stopDatastore(reason: "the node restarted"))
            }
        }
        adoptForeignOutcomeIfProven(&context)
        reviewOrders(&context)
        updateContest(&context)
        fenceIfDue(&context)
        guard !isReady else { return }
        becomeVoterIfDue(&context)
        probeIfDue(&context)
        stepProposal(&context)
        stepHold(&context)
        // A refused hold makes the owner propose; a decided claim makes it ask for holds.
        if proposal == nil, !isReady { stepProposal(&context) }
        assertInvariants()
    }

    mutating func save(_ context: inout BootstrapContext) {
        hasSaved = true
        noteSavedVotes()
        if recordProblem == nil { context.act(.persist(record.encoded)) }
    }

    private mutating func noteSavedVotes() {
        for register in RegisterKind.allCases {
            savedAcceptors[register] = record[register].acceptor
        }
    }

    func send(_ body: BootstrapMessage.Body, to peer: NodeID, _ context: inout BootstrapContext) {
        assertDurability(of: body)
        let message = BootstrapMessage(
            policyHash: policyHash, generation: record.generation, body: body)
        context.act(
            .send(to: peer, message.encode(meshID: configuration.meshID, signer: signer)))
    }
}

// MARK: - Operator commands

extension BootstrapElection {
    /// `cluster init`: proposes this node as the founder without waiting for its turn. A quorum is
    /// still required.
    package mutating func operatorInit(_ context: inout BootstrapContext)
        throws(BootstrapCommandError)
    {
        if isReady { throw BootstrapCommandError("the cluster already exists") }
        if priorClusterObstacle == .clusterExists {
            throw BootstrapCommandError(
                "the mesh already has a cluster; run `edgevpn-swift doctor` for the next steps")
        }
        // With a quorum of one, this command makes the node the voter.
        if policy?.quorum == 1, configuration.mayBecomeVoter, !configuration.isVoter {
            operatorWantsInit = true
            becomeVoterIfDue(&context)
        }
        if !isCandidate, let problem = votingProblem { throw BootstrapCommandError(problem) }
        if let owner = claimOwner, owner != node {
            throw BootstrapCommandError("node \(owner.short) holds the bootstrap claim")
        }
        if let problem = bootstrapProblem { throw BootstrapCommandError(problem) }
        operatorWantsInit = true
        advance(&context)
    }
}
