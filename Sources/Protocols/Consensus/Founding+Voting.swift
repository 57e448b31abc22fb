import MeshBase

extension Founding {
    /// Handles a message from `peer`, which the tunnel has authenticated. Anything other than a
    /// valid, signed message for this mesh is dropped.
    package mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [FoundingAction]
    ) {
        let message: FoundingMessage
        do throws(DecodingFailure) {
            message = try FoundingMessage(decoding: bytes)
        } catch {
            actions.append(.dropped(.malformed(error)))
            return
        }
        guard policy != nil else {
            actions.append(.dropped(.noPolicy))
            return
        }
        guard
            FoundingMessage.isSigned(
                bytes, meshID: configuration.meshID, signer: signer, by: peer)
        else {
            actions.append(.dropped(.badSignature))
            return
        }
        // The message is now authenticated.
        guard
            message.policyHash == policyHash
                || reconcilePolicy(with: message, from: peer, at: now, into: &actions)
        else { return }
        rivalSeenAt[peer] = nil
        if peer == claimOwner { ownerLastSeenAt = now }
        fenceIfDue(at: now, into: &actions)
        handle(message, from: peer, at: now, random: &random, into: &actions)
        advance(at: now, random: &random, into: &actions)
    }

    private mutating func handle(
        _ message: FoundingMessage, from peer: NodeID, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [FoundingAction]
    ) {
        let generation = message.generation
        switch message.body {
        case .probe(let status), .status(let status):
            receiveStatus(
                status, generation: generation, isProbe: message.body == .probe(status), from: peer,
                at: now, into: &actions)
        case .prepare(let register, let ballot):
            guard admitBallot(ballot, of: peer, in: generation, register, at: now, into: &actions)
            else { return }
            handlePrepare(register, ballot, at: now, into: &actions)
        case .accept(let ballot, let value):
            guard
                admitBallot(
                    ballot, of: peer, in: generation, value.register, at: now, into: &actions)
            else { return }
            handleAccept(ballot, value, at: now, into: &actions)
        case .promise, .accepted, .refusal:
            receiveProposalResponse(message, from: peer, at: now, random: &random, into: &actions)
        case .hold(let nonce, let milliseconds):
            handleHold(
                nonce: nonce, length: .milliseconds(Int64(milliseconds)), generation: generation,
                from: peer, at: now, into: &actions)
        case .holdGrant(let nonce):
            receiveGrant(nonce: nonce, from: peer, at: now, into: &actions)
        case .holdRefusal(let nonce):
            receiveHoldRefusal(nonce: nonce, from: peer, into: &actions)
        case .votes(let statement, let votes):
            receiveVotes(statement, votes, at: now, into: &actions)
        case .reset(let reset):
            receiveReset(reset, at: now, into: &actions)
        }
    }

    /// Returns whether to vote on `ballot`. Otherwise drops the request, and may respond to it.
    private mutating func admitBallot(
        _ ballot: Ballot, of peer: NodeID, in generation: UInt32, _ register: RegisterKind,
        at now: BootInstant, into actions: inout [FoundingAction]
    ) -> Bool {
        guard ballot.node == peer, isVoter(peer) else {
            actions.append(.dropped(ballot.node == peer ? .notAVoter : .forbidden))
            return false
        }
        // The proposer is checked, not the value, so that a claim that some voters accepted before
        // the access policy arrived can still be decided.
        guard register != .claim || isAllowedFounder(peer) else {
            actions.append(.dropped(.forbidden))
            return false
        }
        if generation > record.generation, !rules.requiresAbandonment, canVote {
            enter(generation: generation, proof: nil, at: now)
        }
        return admitRequest(about: register, in: generation, asked: peer, at: now, into: &actions)
    }

    /// Returns whether to vote on the request. Otherwise sends the certificate that makes the
    /// request obsolete, or probes for the one that it lacks.
    mutating func admitRequest(
        about register: RegisterKind, in generation: UInt32, asked peer: NodeID,
        at now: BootInstant, into actions: inout [FoundingAction]
    ) -> Bool {
        let isDecided = register == .claim ? record.claim.certificate != nil : isReady
        if generation < record.generation || (generation == record.generation && isDecided) {
            actions.append(.dropped(.stale))
            pushCertificates(
                to: peer, generation: generation, knowsClaim: register == .outcome,
                knowsOutcome: false, into: &actions)
            return false
        }
        let lacksClaim = register == .outcome && record.claim.certificate == nil
        if generation > record.generation || lacksClaim {
            actions.append(.dropped(.ahead))
            scheduleEarlyProbe(at: now)
            return false
        }
        guard canVote else {
            actions.append(.dropped(.notVoting))
            return false
        }
        return true
    }

    private mutating func handlePrepare(
        _ register: RegisterKind, _ ballot: Ballot, at now: BootInstant,
        into actions: inout [FoundingAction]
    ) {
        // During a hold, only the owner can write the outcome. Promises to other proposers would
        // preempt its ballots.
        if register == .outcome, ballot.node != claimOwner,
            isBlockedByHold(.outcome(.abandoned(by: ballot.node)), at: now)
        {
            send(.refusal(register, ballot, .held), to: ballot.node, into: &actions)
            return
        }
        switch record[register].acceptor.prepare(ballot) {
        case .promisedHigher(let higher):
            send(
                .refusal(register, ballot, .promisedHigher(higher)), to: ballot.node, into: &actions
            )
            return
        case .contradiction: return
        case .yes:
            saveVote(into: &actions)
            yield(to: ballot, at: now)
        case .again: break
        }
        let accepted = record[register].acceptor.accepted
        // Protocol release 1 treats q promises as enough, and cannot parse a promise with a voter
        // list.
        let namesVoters = sendsVoterList(ballot.node) || quorum > certificateQuorum
        let known = namesVoters ? record.voters.map(\.shortKey) : nil
        send(
            .promise(register, ballot, accepted: accepted, known: known), to: ballot.node,
            into: &actions)
    }

    private mutating func handleAccept(
        _ ballot: Ballot, _ value: RegisterValue, at now: BootInstant,
        into actions: inout [FoundingAction]
    ) {
        let register = value.register
        guard isAllowed(value) else {
            actions.append(.dropped(.forbidden))
            return
        }
        if isBlockedByHold(value, at: now) {
            send(.refusal(register, ballot, .held), to: ballot.node, into: &actions)
            return
        }
        switch record[register].acceptor.accept(ballot, value, rules: rules) {
        case .promisedHigher(let higher):
            send(
                .refusal(register, ballot, .promisedHigher(higher)), to: ballot.node, into: &actions
            )
            return
        case .contradiction:
            actions.append(.dropped(.forbidden))
            actions.append(
                .alarm(
                    .conflictingProposals,
                    "node \(ballot.node.short) proposed two values in one ballot; it may have "
                        + "been cloned"))
            return
        case .yes:
            saveVote(into: &actions)
            yield(to: ballot, at: now)
        case .again: break
        }
        send(
            .accepted(
                register, ballot, valueHash: value.hash,
                vote: vote(
                    for: VoteStatement(
                        generation: record.generation, ballot: ballot, value: value))),
            to: ballot.node, into: &actions)
    }

    /// Whether the policy and the certified claim allow this value.
    func isAllowed(_ value: RegisterValue) -> Bool {
        switch value {
        case .claim(let claim):
            if case .designated(let only) = votingPolicy?.mode { claim.owner == only } else { true }
        case .outcome(.ready(let owner, _, _)): owner == claimOwner
        case .outcome(.abandoned): claimOwner != nil
        }
    }

    /// Whether a hold blocks the value now, including one possibly granted before a restart.
    func isBlockedByHold(_ value: RegisterValue, at now: BootInstant) -> Bool {
        if case .claim = value { return resetBarrier.map { now < $0 } ?? false }
        return value.isAbandoned && rules.honorsHolds && now < max(grantedUntil, startBarrier)
    }

    func vote(for statement: VoteStatement) -> [UInt8] {
        signer.sign(
            statement.signedBytes(meshID: configuration.meshID, policyHash: voteContext))
    }

    mutating func saveVote(into actions: inout [FoundingAction]) {
        if rules.persistsVotes { save(into: &actions) }
    }

    /// Backs off while another proposer is making progress.
    private mutating func yield(to ballot: Ballot, at now: BootInstant) {
        highestRound = max(highestRound, ballot.round)
        if ballot.node != node { backoffUntil = max(backoffUntil, now + timing.attempt) }
    }

    private mutating func handleHold(
        nonce: UInt64, length: Duration, generation: UInt32, from peer: NodeID,
        at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        guard length <= Self.holdLimit else {
            actions.append(.dropped(.forbidden))
            return
        }
        guard isVoter(peer) else {
            actions.append(.dropped(.notAVoter))
            return
        }
        guard admitRequest(about: .outcome, in: generation, asked: peer, at: now, into: &actions)
        else { return }
        guard claimOwner == peer else {
            actions.append(.dropped(.forbidden))
            return
        }
        let granted = grant(length, at: now)
        send(
            granted ? .holdGrant(nonce: nonce) : .holdRefusal(nonce: nonce), to: peer,
            into: &actions)
    }

    /// One hour: the longest hold that an owner may request.
    private static let holdLimit = Duration.seconds(3_600)

    /// Promises to reject `abandoned` for twice `length`, unless this voter has already accepted
    /// it.
    mutating func grant(_ length: Duration, at now: BootInstant) -> Bool {
        if record.outcome.acceptor.accepted?.value.isAbandoned ?? false { return false }
        grantedUntil = max(grantedUntil, now + max(length, timing.hold) * 2)
        return true
    }
}
