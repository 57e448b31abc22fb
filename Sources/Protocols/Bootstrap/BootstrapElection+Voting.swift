import MeshBase
import Voting

extension BootstrapElection {
    /// Handles a message from `peer`, which the tunnel has authenticated. Anything other than a
    /// valid, signed message for this mesh is dropped.
    package mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, _ context: inout BootstrapContext
    ) {
        let message: BootstrapMessage
        do throws(DecodingFailure) {
            message = try BootstrapMessage(decoding: bytes)
        } catch {
            context.act(.dropped(.malformed(error)))
            return
        }
        guard policy != nil else {
            context.act(.dropped(.noPolicy))
            return
        }
        guard
            BootstrapMessage.isSigned(
                bytes, meshID: configuration.meshID, signer: signer, by: peer)
        else {
            context.act(.dropped(.badSignature))
            return
        }
        // The message is now authenticated.
        guard
            message.policyHash == policyHash
                || reconcilePolicy(with: message, from: peer, &context)
        else { return }
        rivalSeenAt[peer] = nil
        if peer == claimOwner { ownerLastSeenAt = context.now }
        fenceIfDue(&context)
        handle(message, from: peer, &context)
        advance(&context)
    }

    private mutating func handle(
        _ message: BootstrapMessage, from peer: NodeID, _ context: inout BootstrapContext
    ) {
        let generation = message.generation
        switch message.body {
        case .probe(let status), .status(let status):
            receiveStatus(
                status, generation: generation, isProbe: message.body == .probe(status), from: peer,
                &context)
        case .prepare(let register, let ballot):
            guard admitBallot(ballot, of: peer, in: generation, register, &context)
            else { return }
            handlePrepare(register, ballot, &context)
        case .accept(let ballot, let value):
            guard
                admitBallot(ballot, of: peer, in: generation, value.register, &context)
            else { return }
            handleAccept(ballot, value, &context)
        case .promise, .accepted, .refusal:
            receiveProposalResponse(message, from: peer, &context)
        case .hold(let nonce, let milliseconds):
            handleHold(
                nonce: nonce, length: .milliseconds(Int64(milliseconds)), generation: generation,
                from: peer, &context)
        case .holdGrant(let nonce):
            receiveGrant(nonce: nonce, from: peer, &context)
        case .holdRefusal(let nonce):
            receiveHoldRefusal(nonce: nonce, from: peer, &context)
        case .votes(let statement, let votes):
            receiveVotes(statement, votes, &context)
        case .reset(let reset):
            receiveReset(reset, &context)
        }
    }

    /// Returns whether to vote on `ballot`. Otherwise drops the request, and may respond to it.
    private mutating func admitBallot(
        _ ballot: Ballot, of peer: NodeID, in generation: UInt32, _ register: RegisterKind,
        _ context: inout BootstrapContext
    ) -> Bool {
        guard ballot.node == peer, isVoter(peer) else {
            context.act(.dropped(ballot.node == peer ? .notAVoter : .forbidden))
            return false
        }
        // The proposer is checked, not the value, so that a claim that some voters accepted before
        // the access policy arrived can still be decided.
        guard register != .claim || isAllowedFounder(peer) else {
            context.act(.dropped(.forbidden))
            return false
        }
        if generation > record.generation, !rules.requiresAbandonment, canVote {
            enter(generation: generation, proof: nil, at: context.now)
        }
        return admitRequest(about: register, in: generation, asked: peer, &context)
    }

    /// Returns whether to vote on the request. Otherwise sends the certificate that makes the
    /// request obsolete, or probes for the one that it lacks.
    mutating func admitRequest(
        about register: RegisterKind, in generation: UInt32, asked peer: NodeID,
        _ context: inout BootstrapContext
    ) -> Bool {
        let isDecided = register == .claim ? record.claim.certificate != nil : isReady
        if generation < record.generation || (generation == record.generation && isDecided) {
            context.act(.dropped(.stale))
            pushCertificates(
                to: peer, generation: generation, knowsClaim: register == .outcome,
                knowsOutcome: false, &context)
            return false
        }
        let lacksClaim = register == .outcome && record.claim.certificate == nil
        if generation > record.generation || lacksClaim {
            context.act(.dropped(.ahead))
            probes.scheduleEarly(at: context.now)
            return false
        }
        guard canVote else {
            context.act(.dropped(.notVoting))
            return false
        }
        return true
    }

    private mutating func handlePrepare(
        _ register: RegisterKind, _ ballot: Ballot, _ context: inout BootstrapContext
    ) {
        // During a hold, only the owner can write the outcome. Promises to other proposers would
        // preempt its ballots.
        if register == .outcome, ballot.node != claimOwner,
            isBlockedByHold(.outcome(.abandoned(by: ballot.node)), at: context.now)
        {
            send(.refusal(register, ballot, .held), to: ballot.node, &context)
            return
        }
        switch record[register].acceptor.prepare(ballot) {
        case .promisedHigher(let higher):
            send(.refusal(register, ballot, .promisedHigher(higher)), to: ballot.node, &context)
            return
        case .contradiction: return
        case .yes:
            saveVote(&context)
            yield(to: ballot, at: context.now)
        case .again: break
        }
        let accepted = record[register].acceptor.accepted
        let known = record.voters.map(\.shortKey)
        send(
            .promise(register, ballot, accepted: accepted, known: known), to: ballot.node, &context)
    }

    private mutating func handleAccept(
        _ ballot: Ballot, _ value: RegisterValue, _ context: inout BootstrapContext
    ) {
        let register = value.register
        guard isAllowed(value) else {
            context.act(.dropped(.forbidden))
            return
        }
        if isBlockedByHold(value, at: context.now) {
            send(.refusal(register, ballot, .held), to: ballot.node, &context)
            return
        }
        switch record[register].acceptor.accept(ballot, value, rules: rules) {
        case .promisedHigher(let higher):
            send(.refusal(register, ballot, .promisedHigher(higher)), to: ballot.node, &context)
            return
        case .contradiction:
            context.act(.dropped(.forbidden))
            context.act(
                .alarm(
                    .conflictingProposals,
                    "node \(ballot.node.short) proposed two values in one ballot; it may have "
                        + "been cloned"))
            return
        case .yes:
            saveVote(&context)
            yield(to: ballot, at: context.now)
        case .again: break
        }
        send(
            .accepted(
                register, ballot, valueHash: value.hash,
                vote: vote(
                    for: VoteStatement(
                        generation: record.generation, ballot: ballot, value: value))),
            to: ballot.node, &context)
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

    mutating func saveVote(_ context: inout BootstrapContext) {
        if rules.persistsVotes { save(&context) }
    }

    /// Backs off while another proposer is making progress.
    private mutating func yield(to ballot: Ballot, at now: BootInstant) {
        highestRound = max(highestRound, ballot.round)
        if ballot.node != node { backoffUntil = max(backoffUntil, now + timing.attempt) }
    }

    private mutating func handleHold(
        nonce: UInt64, length: Duration, generation: UInt32, from peer: NodeID,
        _ context: inout BootstrapContext
    ) {
        guard length <= Self.holdLimit else {
            context.act(.dropped(.forbidden))
            return
        }
        guard isVoter(peer) else {
            context.act(.dropped(.notAVoter))
            return
        }
        guard admitRequest(about: .outcome, in: generation, asked: peer, &context)
        else { return }
        guard claimOwner == peer else {
            context.act(.dropped(.forbidden))
            return
        }
        let granted = grant(length, at: context.now)
        send(granted ? .holdGrant(nonce: nonce) : .holdRefusal(nonce: nonce), to: peer, &context)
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
