import Cryptography
import MeshBase
import Voting

/// A proposal with its timers.
struct ActiveProposal: Hashable, Sendable {
    var proposer: Proposer
    var resendAt: BootInstant
    var endsAt: BootInstant
}

extension BootstrapElection {
    /// An appointment overrides the access policy.
    func isAllowedFounder(_ node: NodeID) -> Bool {
        record.appointment?.node == node || allowedFounders?.contains(node) ?? true
    }

    /// Why this node cannot be the founder, regardless of other nodes.
    var bootstrapProblem: String? {
        guard let policy = votingPolicy else { return votingProblem }
        if !configuration.mayFound { return "this node is not allowed to bootstrap a cluster" }
        if !isAllowedFounder(node) {
            return "the access policy does not list this machine under cluster.servers"
        }
        if lacksDatastore {
            return "this machine cannot run the datastore (see `edgevpn-swift doctor`)"
        }
        if lacksAddress {
            return "this machine has no IPv4 address in the mesh (see `edgevpn-swift status`)"
        }
        if hasForeignData {
            return "this machine already has datastore data" + renamingOfPreviousData
        }
        if hasDataToFence {
            return "the data of an abandoned bootstrap has not been moved to a backup directory yet"
        }
        if case .designated(let only) = policy.mode, only != node {
            return "only node \(only.short) can bootstrap the cluster"
        }
        return nil
    }

    /// Why this node does not propose itself now; `nil` when it should.
    func claimObstacle(at now: BootInstant) -> String? {
        if let problem = votingProblem ?? bootstrapProblem ?? (isContested ? nil : alarm) {
            return problem
        }
        // An appointed founder has no other voter to wait for.
        guard let policy, record.appointment == nil else { return nil }
        if !policy.foundsFromTokenAlone, !operatorWantsInit {
            return "the bootstrap policy requires you to run `edgevpn-swift cluster init` on one "
                + "machine"
        }
        if let obstacle = priorClusterObstacle { return obstacle.text }
        if let barrier = resetBarrier, now < barrier {
            return
                "the bootstrap was reset; the voters wait \(Int((barrier - now).inSeconds)) s in "
                + "case the previous founder is still running"
        }
        let answering = answering(at: now)
        if answering < quorum {
            return
                "\(answering) of \(policy.voterLimit) voters are responding; \(quorum) must agree"
        }
        if answering < policy.voterLimit, now < observationEnd, !operatorWantsInit {
            return "\(answering) of \(policy.voterLimit) voters are responding; waiting for the "
                + "others"
        }
        // More nodes are absent than the policy tolerates. They may be bootstrapping across a
        // partition.
        let absent = absentMachines(at: now)
        if rules.choosesVoters, absent > policy.identityLimit - policy.quorum, !operatorWantsInit {
            return VoterSelectionObstacle.absentMachines(absent).text
        }
        if !configuration.mustServe, !operatorWantsInit, now < observationEnd + timing.observation,
            presentCandidates(at: now).contains(where: \.status.mustServe)
                || freshReports(at: now).contains(where: \.status.mustServe)
        {
            return "waiting for a machine with \"role: server\" to bootstrap the cluster"
        }
        let occupied = freshReports(at: now).first { $0.status.hasLocalData }
        if let occupied, !operatorWantsInit {
            return "node \(occupied.node.short) already has datastore data" + renamingOfPreviousData
        }
        return nil
    }

    /// After a reset, a machine that had joined the cluster reports its data until that is renamed.
    private var renamingOfPreviousData: String {
        record.generation > 1 ? ", which its node renames if it is the previous cluster's" : ""
    }

    /// The value that this node should propose now, if any.
    func wantedValue(at now: BootInstant) -> RegisterValue? {
        guard canVote else { return nil }
        guard let owner = claimOwner else {
            return claimObstacle(at: now) == nil ? .claim(Claim(owner: node)) : nil
        }
        if owner == node, !operatorWantsTakeover {
            if let report = start?.report {
                return .outcome(
                    .ready(owner: node, caHash: report.caHash, facts: report.facts))
            }
            return start == nil && sawAbandonment ? .outcome(.abandoned(by: node)) : nil
        }
        let isDue = takeoverDue.map { now >= $0 } ?? false
        guard operatorWantsTakeover || isDue else { return nil }
        let abandoned = RegisterValue.outcome(.abandoned(by: node))
        // Do not propose during a hold, because this node's own promise would block the owner.
        return owner != node && isBlockedByHold(abandoned, at: now) ? nil : abandoned
    }

    mutating func stepProposal(_ context: inout BootstrapContext) {
        let now = context.now
        let wanted = wantedValue(at: now)
        if let active = proposal {
            if active.proposer.wanted != wanted
                || active.proposer.generation != record.generation
            {
                proposal = nil
            } else if now >= active.endsAt {
                failProposal(at: now, random: &context.random)
            } else if now >= active.resendAt {
                let next = now + timing.resendInterval
                proposal?.resendAt = next
                ask(&context)
            }
        }
        guard proposal == nil else { return }
        guard let wanted else {
            proposalDue = nil
            return
        }
        let due = proposalDue ?? now + turnDelay(for: wanted, at: now, random: &context.random)
        proposalDue = max(due, backoffUntil)
        if now >= max(due, backoffUntil) {
            propose(wanted, &context)
        }
    }

    /// Staggers proposals by rendezvous rank, which is the same on every node and changes with each
    /// generation. This only avoids collisions; safety comes from the register.
    private func turnDelay(
        for value: RegisterValue, at now: BootInstant, random: inout SeededGenerator
    ) -> Duration {
        let jitter = random.duration(in: .zero ... .milliseconds(200))
        guard value.register == .claim, !operatorWantsInit, record.appointment == nil else {
            return jitter
        }
        let rank = freshReports(at: now).count {
            $0.status.mayFound && isAhead($0.status, weight: rendezvousWeight(of: $0.node))
        }
        return timing.rankDelay * rank + jitter
    }

    func rendezvousWeight(of node: NodeID) -> Bytes32 {
        Self.rendezvousWeight(
            of: node, meshID: configuration.meshID, generation: record.generation)
    }

    static func rendezvousWeight(
        of node: NodeID, meshID: [UInt8], generation: UInt32
    ) -> Bytes32 {
        var writer = ByteWriter(capacity: 64)
        writer.write(short: meshID)
        writer.write(generation)
        writer.write(node)
        return sha256(writer.bytes)
    }

    private mutating func propose(_ wanted: RegisterValue, _ context: inout BootstrapContext) {
        let register = wanted.register
        let promised = record[register].acceptor.promised?.round ?? 0
        let round = max(promised, highestRound)
        guard round < Ballot.roundLimit else {
            backoffUntil = .distantFuture
            context.act(.alarm(.ballotsExhausted, "the bootstrap ran out of ballot numbers"))
            return
        }
        let ballot = Ballot(round: round + 1, node: node)
        proposalDue = nil
        proposal = ActiveProposal(
            proposer: Proposer(
                generation: record.generation, ballot: ballot, wanted: wanted,
                voters: voters),
            resendAt: context.now + timing.resendInterval, endsAt: context.now + timing.attempt)
        highestRound = ballot.round
        // Persisting its own promise ensures that this node never reuses the ballot.
        guard record[register].acceptor.prepare(ballot) == .yes else { return }
        saveVote(&context)
        let accepted = record[register].acceptor.accepted
        ask(&context)
        notePromise(by: node, accepted: accepted, known: [], &context)
    }

    /// Sends the current phase's request to every voter that has not responded.
    private func ask(_ context: inout BootstrapContext) {
        guard let proposer = proposal?.proposer else { return }
        for voter in reachableVoters where !proposer.hasResponse(of: voter) {
            switch proposer.stage {
            case .preparing:
                send(.prepare(proposer.register, proposer.ballot), to: voter, &context)
            case .accepting:
                send(.accept(proposer.ballot, proposer.value), to: voter, &context)
            }
        }
    }

    private mutating func notePromise(
        by voter: NodeID, accepted: AcceptedValue?, known: [UInt64],
        _ context: inout BootstrapContext
    ) {
        guard var active = proposal else { return }
        let isComplete = active.proposer.promised(
            by: voter, accepted: accepted, known: known + voters.map(\.shortKey),
            rules: rules
        ) { quorum(knowing: $0) }
        if isComplete {
            active.resendAt = context.now + timing.resendInterval
            active.endsAt = context.now + timing.attempt
        }
        proposal = active
        if active.proposer.isContradicted {
            abortOnConflictingValues(active.proposer, &context)
        }
        guard isComplete else { return }
        let proposer = active.proposer
        // A value adopted from an earlier ballot may abandon this node's own bootstrap.
        if proposer.value.isAbandoned, start != nil {
            sawAbandonment = true
            stopDatastore(reason: "the bootstrap claim is being abandoned", &context)
        }
        acceptOwn(proposer, &context)
        ask(&context)
    }

    /// Backs off and raises an alarm. A later attempt may find a newer ballot that resolves the
    /// conflict.
    private mutating func abortOnConflictingValues(
        _ proposer: Proposer, _ context: inout BootstrapContext
    ) {
        proposal = nil
        backoffUntil = max(backoffUntil, context.now + timing.backoffLimit)
        context.act(
            .alarm(
                .conflictingValues,
                "two values were accepted under one ballot for \(proposer.register) of generation "
                    + "\(proposer.generation): a machine was cloned, or its disk was rolled back; "
                    + "if the bootstrap does not continue, reset it with the admin key"))
    }

    private mutating func acceptOwn(_ proposer: Proposer, _ context: inout BootstrapContext) {
        guard isAllowed(proposer.value), !isBlockedByHold(proposer.value, at: context.now) else {
            return
        }
        let answer = record[proposer.register].acceptor.accept(
            proposer.ballot, proposer.value, rules: rules)
        guard answer == .yes else { return }
        saveVote(&context)
        noteVote(vote(for: proposer.statement), by: node, &context)
    }

    mutating func receiveProposalResponse(
        _ message: BootstrapMessage, from peer: NodeID, _ context: inout BootstrapContext
    ) {
        guard isVoter(peer) else {
            context.act(.dropped(.notAVoter))
            return
        }
        guard let proposer = proposal?.proposer, message.generation == proposer.generation,
            proposer.generation == record.generation,
            message.body.answers(proposer)
        else {
            context.act(.dropped(.stale))
            return
        }
        switch message.body {
        case .promise(_, _, let accepted, let known):
            // 0.6.0 omits the list until it has seen this node's capabilities.
            guard known != nil || failures > 1 else {
                context.act(.dropped(.stale))
                return
            }
            notePromise(by: peer, accepted: accepted, known: known ?? [], &context)
        case .accepted(_, _, let valueHash, let signature):
            let signed = proposer.statement.signedBytes(
                meshID: configuration.meshID, policyHash: voteContext)
            guard valueHash == proposer.value.hash, signer.verify(signature, signed, by: peer)
            else {
                context.act(.dropped(.badVote))
                return
            }
            noteVote(signature, by: peer, &context)
        case .refusal(_, _, .promisedHigher(let higher)):
            highestRound = max(highestRound, higher.round)
            failProposal(at: context.now, random: &context.random)
        default: break
        }
    }

    private mutating func failProposal(at now: BootInstant, random: inout SeededGenerator) {
        proposal = nil
        failures = min(failures + 1, 8)
        let pause = min(Duration.seconds(1 << failures) / 2, timing.backoffLimit)
        backoffUntil = max(backoffUntil, now + pause * Double.random(in: 0.5...1, using: &random))
    }
}

extension BootstrapMessage.Body {
    /// Whether this is a response to the current request of `proposer`.
    fileprivate func answers(_ proposer: Proposer) -> Bool {
        switch self {
        case .promise(proposer.register, proposer.ballot, _, _): proposer.stage == .preparing
        case .accepted(proposer.register, proposer.ballot, _, _): proposer.stage == .accepting
        case .refusal(proposer.register, proposer.ballot, .promisedHigher(let higher)):
            higher > proposer.ballot
        case .refusal(proposer.register, proposer.ballot, .held): true
        default: false
        }
    }
}
