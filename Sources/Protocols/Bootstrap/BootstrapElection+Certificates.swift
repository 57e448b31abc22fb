import MeshBase
import Voting

extension BootstrapElection {
    /// Counts a verified vote for this node's proposal. Once a quorum has accepted the value,
    /// records it and sends the certificate to every voter.
    mutating func noteVote(_ vote: [UInt8], by voter: NodeID, _ context: inout BootstrapContext) {
        guard let certificate = proposal?.proposer.accepted(by: voter, vote: vote) else { return }
        proposal = nil
        learn(certificate, &context)
        for voter in reachableVoters { sendCertificate(certificate, to: voter, &context) }
    }

    /// Verifies and applies a certificate from outside the protocol, such as from the ledger.
    ///
    /// - Parameter encoded: the output of ``DecisionCertificate/encoded``.
    package mutating func certificateFound(_ encoded: [UInt8], _ context: inout BootstrapContext) {
        guard policy != nil else {
            context.act(.dropped(.noPolicy))
            return
        }
        do throws(DecodingFailure) {
            let certificate = try DecisionCertificate(decoding: encoded)
            receiveVotes(certificate.statement, certificate.votes, &context)
            noteForeignOutcome(certificate, &context)
        } catch {
            context.act(.dropped(.malformed(error)))
            return
        }
        advance(&context)
    }

    /// Verifies each vote for a statement and adds it to the tally.
    mutating func receiveVotes(
        _ statement: VoteStatement, _ votes: [Vote], _ context: inout BootstrapContext
    ) {
        if let drop = reasonToIgnore(statement) {
            context.act(.dropped(drop))
            return
        }
        let signed = statement.signedBytes(
            meshID: configuration.meshID, policyHash: voteContext)
        guard votes.allSatisfy({ signer.verify($0.signature, signed, by: $0.voter) }) else {
            context.act(.dropped(.badVote))
            return
        }
        let known = votes.filter { isVoter($0.voter) }
        for vote in votes where !isVoter(vote.voter) {
            context.act(.voterUnknown(vote.voter))
        }
        guard !known.isEmpty else { return }
        if let certificate = tally.add(known, for: statement, quorum: certificateQuorum) {
            learn(certificate, &context)
        }
    }

    private func reasonToIgnore(_ statement: VoteStatement) -> BootstrapDropReason? {
        if isFromDiscardedCluster(statement) || isSuperseded(statement) { return .stale }
        switch statement.value {
        case .claim:
            if statement.generation > record.generation, rules.requiresAbandonment {
                return .ahead
            }
            if statement.generation < record.generation { return .stale }
            return record.claim.value == statement.value ? .stale : nil
        case .outcome:
            let isEarlier = statement.generation < record.generation
            if isEarlier, statement.value.isAbandoned || record.beganByOrder { return .stale }
            return record.outcome.value == statement.value ? .stale : nil
        }
    }

    /// Applies a verified certificate.
    mutating func learn(_ certificate: DecisionCertificate, _ context: inout BootstrapContext) {
        let now = context.now
        let statement = certificate.statement
        if let contradiction = contradiction(of: statement) {
            noteContradiction(contradiction, &context)
            return
        }
        switch statement.value {
        case .claim:
            guard record.claim.certificate == nil else { return }
            if statement.generation > record.generation {
                enter(generation: statement.generation, proof: nil, at: now)
            }
            record.claim.certificate = certificate
            ownerLastSeenAt = now
            failures = 0
        case .outcome(.ready):
            guard !isReady else { return }
            if statement.generation > record.generation {
                enter(generation: statement.generation, proof: nil, at: now)
            }
            record.outcome.certificate = certificate
            record.awaitsSuccessor = false
            // The datastore keeps running; from now on it needs no deadline.
            start = nil
        case .outcome(.abandoned):
            if start != nil {
                stopDatastore(reason: "the bootstrap claim was abandoned", &context)
            }
            enter(generation: statement.generation + 1, proof: certificate, at: now)
        }
        if proposal?.proposer.register == statement.register { proposal = nil }
        hold = nil
        proposalDue = nil
        backoffUntil = now
        tally.removeAll(before: record.generation)
        save(&context)
        context.act(.decided(certificate))
        fenceIfDue(&context)
    }

    /// Moves to a new generation and discards the previous registers, which never get another vote.
    mutating func enter(
        generation: UInt32, proof: DecisionCertificate?, at now: BootInstant
    ) {
        record.generation = generation
        record.claim = WriteOnceRegister()
        record.outcome = WriteOnceRegister()
        record.abandonment = proof
        (record.reset, record.appointment) = (nil, nil)
        record.awaitsSuccessor = false
        orders.dropOrders(through: generation)
        proposal = nil
        proposalDue = nil
        hold = nil
        highestRound = 0
        failures = 0
        sawAbandonment = false
        operatorWantsTakeover = false
        if rules.requiresAbandonment { operatorWantsInit = false }
        voterSelection.forgetAll()
        observingSince = now
        probes.scheduleEarly(at: now)
    }

    private func contradiction(of statement: VoteStatement) -> String? {
        let generation = statement.generation
        if isReady, generation >= record.generation, statement.value.register == .outcome,
            record.outcome.value != statement.value
        {
            return "two certified outcomes for generation \(generation)"
        }
        // An order voids whatever was decided before it.
        if record.beganByOrder, generation < record.generation { return nil }
        if statement.value.isReady, generation < record.generation {
            return "generation \(generation) is certified as both abandoned and ready"
        }
        guard generation == record.generation else { return nil }
        let lacksClaim =
            "generation \(generation) is certified as ready for a founder that does not hold "
            + "the claim"
        switch statement.value {
        case .claim(let claim):
            if let ready = record.outcome.value?.ready, ready.owner != claim.owner {
                return lacksClaim
            }
            guard let known = record.claim.value, known != statement.value else { return nil }
            return "two certified founders for generation \(generation)"
        case .outcome(.ready(let owner, _, _)):
            return claimOwner == nil || claimOwner == owner ? nil : lacksClaim
        case .outcome(.abandoned): return nil
        }
    }

    mutating func noteContradiction(_ text: String, _ context: inout BootstrapContext) {
        // Every probe resends the conflicting certificate, so raise the alarm only once.
        guard !record.hasContradiction else { return abortEverything(reason: text, &context) }
        record.hasContradiction = true
        save(&context)
        abortEverything(reason: text, &context)
        context.act(.alarm(.conflictingCertificates, text))
    }

    /// Sends what a peer in `generation` lacks, oldest first.
    func pushCertificates(
        to peer: NodeID, generation: UInt32, knowsClaim: Bool, knowsOutcome: Bool,
        _ context: inout BootstrapContext
    ) {
        let isBehind = generation < record.generation
        guard generation <= record.generation else { return }
        if isBehind, let proof = record.abandonment {
            sendCertificate(proof, to: peer, &context)
        }
        if isBehind, let reset = record.reset { send(.reset(reset), to: peer, &context) }
        if isBehind || !knowsClaim, let claim = record.claim.certificate {
            sendCertificate(claim, to: peer, &context)
        }
        if isBehind || !knowsOutcome, let outcome = record.outcome.certificate {
            sendCertificate(outcome, to: peer, &context)
        }
    }

    private func sendCertificate(
        _ certificate: DecisionCertificate, to peer: NodeID, _ context: inout BootstrapContext
    ) {
        let size = BootstrapMessage.votesPerMessage
        for first in stride(from: 0, to: certificate.votes.count, by: size) {
            let part = certificate.votes[first..<min(first + size, certificate.votes.count)]
            send(.votes(certificate.statement, Array(part)), to: peer, &context)
        }
    }
}
