import MeshBase

extension Founding {
    /// Counts a verified vote for this node's proposal. Once a quorum has accepted the value,
    /// records it and sends the certificate to every voter.
    mutating func noteVote(
        _ vote: [UInt8], by voter: NodeID, at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        guard let certificate = proposal?.proposer.accepted(by: voter, vote: vote) else { return }
        proposal = nil
        learn(certificate, at: now, into: &actions)
        for voter in reachableVoters { sendCertificate(certificate, to: voter, into: &actions) }
    }

    /// Verifies and applies a certificate from outside the protocol, such as from the ledger.
    ///
    /// - Parameter encoded: the output of ``DecisionCertificate/encoded``.
    package mutating func certificateFound(
        _ encoded: [UInt8], at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [FoundingAction]
    ) {
        guard policy != nil else {
            actions.append(.dropped(.noPolicy))
            return
        }
        do throws(DecodingFailure) {
            let certificate = try DecisionCertificate(decoding: encoded)
            receiveVotes(certificate.statement, certificate.votes, at: now, into: &actions)
            noteForeignOutcome(certificate, into: &actions)
        } catch {
            actions.append(.dropped(.malformed(error)))
            return
        }
        advance(at: now, random: &random, into: &actions)
    }

    /// Verifies each vote for a statement and adds it to the tally.
    mutating func receiveVotes(
        _ statement: VoteStatement, _ votes: [Vote], at now: BootInstant,
        into actions: inout [FoundingAction]
    ) {
        if let drop = reasonToIgnore(statement) {
            actions.append(.dropped(drop))
            return
        }
        let signed = statement.signedBytes(
            meshID: configuration.meshID, policyHash: voteContext)
        guard votes.allSatisfy({ signer.verify($0.signature, signed, by: $0.voter) }) else {
            actions.append(.dropped(.badVote))
            return
        }
        let known = votes.filter { isVoter($0.voter) }
        for vote in votes where !isVoter(vote.voter) {
            actions.append(.voterUnknown(vote.voter))
        }
        guard !known.isEmpty else { return }
        if let certificate = tally.add(known, for: statement, quorum: certificateQuorum) {
            learn(certificate, at: now, into: &actions)
        }
    }

    private func reasonToIgnore(_ statement: VoteStatement) -> FoundingDropReason? {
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
    mutating func learn(
        _ certificate: DecisionCertificate, at now: BootInstant,
        into actions: inout [FoundingAction]
    ) {
        let statement = certificate.statement
        if let contradiction = contradiction(of: statement) {
            noteContradiction(contradiction, into: &actions)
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
                stopDatastore(reason: "the bootstrap claim was abandoned", into: &actions)
            }
            enter(generation: statement.generation + 1, proof: certificate, at: now)
        }
        if proposal?.proposer.register == statement.register { proposal = nil }
        hold = nil
        proposalDue = nil
        backoffUntil = now
        tally.removeAll(before: record.generation)
        save(into: &actions)
        actions.append(.decided(certificate))
        fenceIfDue(at: now, into: &actions)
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
        heldOrders.removeAll { $0.id.generation <= generation }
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
        scheduleEarlyProbe(at: now)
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

    mutating func noteContradiction(_ text: String, into actions: inout [FoundingAction]) {
        // Every probe resends the conflicting certificate, so raise the alarm only once.
        guard !record.hasContradiction else { return abortEverything(reason: text, into: &actions) }
        record.hasContradiction = true
        save(into: &actions)
        abortEverything(reason: text, into: &actions)
        actions.append(.alarm(.conflictingCertificates, text))
    }

    /// Sends what a peer in `generation` lacks, oldest first.
    func pushCertificates(
        to peer: NodeID, generation: UInt32, knowsClaim: Bool, knowsOutcome: Bool,
        into actions: inout [FoundingAction]
    ) {
        let isBehind = generation < record.generation
        guard generation <= record.generation else { return }
        if isBehind, let proof = record.abandonment {
            sendCertificate(proof, to: peer, into: &actions)
        }
        if isBehind, let reset = record.reset { send(.reset(reset), to: peer, into: &actions) }
        if isBehind || !knowsClaim, let claim = record.claim.certificate {
            sendCertificate(claim, to: peer, into: &actions)
        }
        if isBehind || !knowsOutcome, let outcome = record.outcome.certificate {
            sendCertificate(outcome, to: peer, into: &actions)
        }
    }

    private func sendCertificate(
        _ certificate: DecisionCertificate, to peer: NodeID,
        into actions: inout [FoundingAction]
    ) {
        let size = FoundingMessage.votesPerMessage
        for first in stride(from: 0, to: certificate.votes.count, by: size) {
            let part = certificate.votes[first..<min(first + size, certificate.votes.count)]
            send(.votes(certificate.statement, Array(part)), to: peer, into: &actions)
        }
    }
}
