import MeshBase
import Voting

/// One CASPaxos round: collect promises, take the newest accepted value, and request that the
/// voters accept the value derived from it.
struct Round: Sendable {
    enum Intent: Hashable, Sendable {
        /// Become the holder under the next number.
        case acquire(session: UInt64)
        case release(session: UInt64)
        /// Rewrite the current value under the current voters.
        case settle
        case change([NodeID])
    }

    let key: LeaseMessage.Key
    let intent: Intent
    let ballot: Ballot
    let epoch: UInt32
    /// Whether it replaces a round whose ballot was outdated.
    let isRepeated: Bool
    var promises: Set<NodeID> = []
    var newest: (mark: LeaseMessage.Mark, value: LeaseMessage.Value)?
    /// The value to accept. Set once a majority has promised.
    var value: LeaseMessage.Value?
    var votes: [NodeID: [UInt8]] = [:]
    /// The voters that a hold keeps from accepting the value.
    var blocked: Set<NodeID> = []
    var resendAt: BootInstant
    var endsAt: BootInstant
}

extension LeaseManager {
    mutating func begin(
        _ intent: Round.Intent, on key: LeaseMessage.Key, isRepeated: Bool = false,
        _ context: inout LeaseContext
    ) {
        guard rounds[key] == nil, rounds.count < Self.sessionLimit else { return }
        let known: Ballot? =
            switch key {
            case .lease(let name): record?.slots[name]?.promised
            case .voters: record?.voters.promised
            }
        let round = max(highestRound, known?.round ?? 0)
        guard round < Ballot.roundLimit else { return }
        highestRound = round + 1
        let ballot = Ballot(round: highestRound, node: node)
        rounds[key] = Round(
            key: key, intent: intent, ballot: ballot, epoch: epoch, isRepeated: isRepeated,
            resendAt: context.now + timing.resend, endsAt: context.now + timing.attempt)
        sendVoters(.prepare(key, ballot), &context)
        guard isVoter else { return }
        let response = promise(key, ballot, &context)
        if case .promise(_, _, let accepted, let value) = response {
            promised(key, by: node, accepted, value, &context)
        }
    }

    mutating func stepRounds(_ context: inout LeaseContext) {
        let now = context.now
        let timing = self.timing
        for (key, round) in rounds.sorted(by: { $0.value.ballot < $1.value.ballot }) {
            if round.epoch != epoch || now >= round.endsAt {
                rounds[key] = nil
                pause(key, at: now, random: &context.random)
            } else if now >= round.resendAt {
                rounds[key]?.resendAt = now + timing.resend
                ask(round, &context)
            }
        }
    }

    private func ask(_ round: Round, _ context: inout LeaseContext) {
        for voter in voters where voter != node {
            if let value = round.value {
                guard round.votes[voter] == nil else { continue }
                send(.accept(round.key, round.ballot, value), to: voter, &context)
            } else if !round.promises.contains(voter) {
                send(.prepare(round.key, round.ballot), to: voter, &context)
            }
        }
    }

    /// Handles a response to one of this node's requests.
    mutating func take(_ body: LeaseMessage.Body, from peer: NodeID, _ context: inout LeaseContext)
    {
        switch body {
        case .seen(let name, let state, let isFree):
            seen(name, state, isFree: isFree, by: peer, &context)
        case .promise(let key, let ballot, let accepted, let value):
            guard rounds[key]?.ballot == ballot else { return }
            promised(key, by: peer, accepted, value, &context)
        case .accepted(let key, let ballot, let vote):
            guard rounds[key]?.ballot == ballot else { return }
            accepted(key, by: peer, vote, &context)
        case .refusal(let key, let ballot, let refusal):
            guard rounds[key]?.ballot == ballot else { return }
            refused(key, refusal, by: peer, &context)
        case .holdGrant(let name, let nonce):
            granted(name, nonce: nonce, by: peer, at: context.now)
        case .holdRefusal(let name, let nonce):
            holdRefused(name, nonce: nonce, by: peer, at: context.now)
        case .query, .prepare, .accept, .settled, .hold, .want, .voters: break
        }
    }

    private mutating func refused(
        _ key: LeaseMessage.Key, _ refusal: LeaseMessage.Refusal, by voter: NodeID,
        _ context: inout LeaseContext
    ) {
        switch refusal {
        case .promisedHigher(let higher):
            highestRound = max(highestRound, higher.round)
            // Only voters see the ballots of earlier holders, so this is no sign of a competitor.
            guard !isVoter, let round = rounds[key], round.value == nil, !round.isRepeated
            else { break }
            rounds[key] = nil
            return begin(round.intent, on: key, isRepeated: true, &context)
        case .held:
            // The hold has already begun and lasts 2L.
            guard case .lease(let name) = key else { break }
            markBlocked(name, until: context.now + timing.hold * 2, at: context.now)
            // A retry would meet the same hold, so the other voters have to decide this round.
            rounds[key]?.blocked.insert(voter)
            guard let round = rounds[key], round.intent != .settle,
                !hasQuorum(without: round.blocked)
            else { return }
        case .full:
            guard case .lease(let name) = key else { break }
            for index in (sessions[name] ?? []).indices { sessions[name]?[index].lacksRoom = true }
        case .unsettled(let name): unsettled.insert(name)
        }
        // A majority might still accept, but retrying later is cheap.
        rounds[key] = nil
        pause(key, at: context.now, random: &context.random)
    }

    private mutating func promised(
        _ key: LeaseMessage.Key, by voter: NodeID, _ accepted: LeaseMessage.Mark?,
        _ value: LeaseMessage.Value?, _ context: inout LeaseContext
    ) {
        let now = context.now
        guard var round = rounds[key], round.value == nil else { return }
        round.promises.insert(voter)
        if let accepted, let value, round.newest.map({ accepted > $0.mark }) ?? true {
            round.newest = (accepted, value)
        }
        guard round.promises.count >= quorum else {
            rounds[key] = round
            return
        }
        guard let next = next(of: round) else {
            rounds[key] = nil
            return
        }
        round.value = next
        round.resendAt = now + timing.resend
        round.endsAt = now + timing.attempt
        rounds[key] = round
        ask(round, &context)
        guard isVoter else { return }
        let answer = accept(key, round.ballot, next, &context)
        if case .accepted(_, _, let vote) = answer {
            self.accepted(key, by: node, vote, &context)
        } else if case .refusal(_, _, .unsettled(let name)) = answer {
            unsettled.insert(name)
            rounds[key] = nil
        } else if case .refusal(.lease(let name), _, .held) = answer {
            markBlocked(name, until: max(startBarrier, holds[name]?.until ?? now), at: now)
        }
    }

    /// Returns the value that a round writes, given the current one; `nil` if there is nothing to
    /// do.
    private func next(of round: Round) -> LeaseMessage.Value? {
        let newest = rules.adoptsNewest ? round.newest?.value : nil
        var state = firstState
        if case .lease(let known) = newest { state = known }
        switch round.intent {
        case .change(let members): return newest ?? .voters(members)
        case .acquire(let session):
            let holder = LeaseHolder(node: node, session: session)
            if state.holder != holder {
                guard state.number < LeaseState.numberLimit else { return nil }
                state = LeaseState(number: state.number + 1, holder: holder)
            }
        case .release(let session):
            // Any other value is written again, which ends the session once it is chosen.
            if state.holder == LeaseHolder(node: node, session: session) { state.holder = nil }
        case .settle: break
        }
        return .lease(state)
    }

    private mutating func accepted(
        _ key: LeaseMessage.Key, by voter: NodeID, _ vote: [UInt8], _ context: inout LeaseContext
    ) {
        guard var round = rounds[key], let value = round.value else { return }
        if case .voters(let members) = value, !isVote(vote, of: voter, for: members, round.ballot) {
            context.act(.dropped(.badVote))
            return
        }
        round.votes[voter] = vote
        rounds[key] = round
        guard round.votes.count >= quorum else { return }
        rounds[key] = nil
        switch (key, value) {
        case (.lease(let name), .lease(let state)):
            sendVoters(.settled(name, round.ballot), &context)
            if isVoter { settle(name, round.ballot, &context) }
            unsettled.remove(name)
            chosen(name, state, by: round.intent, at: context.now)
        case (.voters, .voters(let members)):
            let votes = round.votes.sorted { $0.key < $1.key }
                .map { Vote(voter: $0.key, signature: $0.value) }
            learn(
                CertifiedVoters(
                    epoch: epoch + 1, members: members, ballot: round.ballot, votes: votes),
                &context)
        case (.lease, .voters), (.voters, .lease): break
        }
    }
}
