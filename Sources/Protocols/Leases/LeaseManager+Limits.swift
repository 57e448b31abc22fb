import MeshBase
import Voting

/// Applies ``LeaseRequestLimits`` to requests from non-voters. Voters are trusted.
extension LeaseManager {
    mutating func handleWithinLimits(
        _ body: LeaseMessage.Body, from peer: NodeID, _ context: inout LeaseContext
    ) {
        guard isVoter, !voters.contains(peer) else {
            return answer(body, from: peer, &context)
        }
        if let drop = reasonToReject(body, from: peer, at: context.now) {
            return context.act(.dropped(drop))
        }
        let first = context.actions.count
        answer(body, from: peer, &context)
        for case .persist(let record) in context.actions[first...] {
            requestLimits.charge(peer, bytes: record.count, at: context.now)
        }
    }

    private mutating func reasonToReject(
        _ body: LeaseMessage.Body, from peer: NodeID, at now: BootInstant
    ) -> LeaseDropReason? {
        guard let (key, ballot, state) = body.proposal else { return nil }
        // Only voters may propose a voter change, or any member could make itself a voter.
        guard case .lease(let name) = key else { return .forbidden }
        let round = UInt64(ballot.round)
        let number = state.map(offset) ?? 0
        // The stored values may come from a voter, or from before this node started.
        let slot = record?.slots[name] ?? LeaseSlot()
        requestLimits.rounds.include(UInt64(slot.promised?.round ?? 0))
        requestLimits.numbers.include(offset(of: slot.accepted?.state ?? firstState))
        let isCounterJump =
            !requestLimits.rounds.contains(round) || !requestLimits.numbers.contains(number)
        // Let a promised round finish, and let a superseded one receive its rejection.
        if !isCounterJump, let promised = slot.promised, ballot <= promised { return nil }
        guard requestLimits.allowsWrite(for: peer, at: now) else { return .rateLimited }
        guard isCounterJump else { return nil }
        requestLimits.rounds.approach(round)
        requestLimits.numbers.approach(number)
        requestLimits.charge(peer, bytes: 0, at: now)
        return .farAhead
    }

    private func offset(of state: LeaseState) -> UInt64 {
        max(state.number, firstState.number) - firstState.number
    }
}

extension LeaseMessage.Body {
    /// The state that a prepare or accept request makes a voter persist.
    fileprivate var proposal: (key: LeaseMessage.Key, ballot: Ballot, state: LeaseState?)? {
        switch self {
        case .prepare(let key, let ballot), .accept(let key, let ballot, .voters):
            (key, ballot, nil)
        case .accept(let key, let ballot, .lease(let state)): (key, ballot, state)
        case .query, .seen, .promise, .accepted, .refusal, .settled, .hold, .holdGrant,
            .holdRefusal,
            .voters, .want:
            nil
        }
    }
}
