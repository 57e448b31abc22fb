import MeshBase
import Voting

/// The voter's side of the protocol. Votes are persisted before they are sent.
extension LeaseManager {
    /// A node that lost its votes for this generation never votes in it again. A node that lost
    /// only the voter list, which may be persisted late, must relearn it first.
    var isVoter: Bool {
        guard configuration.mayVote, let record, let chain else { return false }
        return chain.members.contains(node) && record.generation == chain.generation
            && record.voterEpoch <= chain.epoch
    }

    mutating func answer(
        _ body: LeaseMessage.Body, from peer: NodeID, _ context: inout LeaseContext
    ) {
        let now = context.now
        guard isVoter else {
            context.act(.dropped(.notAVoter))
            return
        }
        switch body {
        case .query(let name):
            let state = record?.slots[name]?.accepted?.state
            let isFree = enqueue(peer, for: name, at: now) && isFree(name, state: state, at: now)
            send(.seen(name, state ?? firstState, isFree: isFree), to: peer, &context)
        case .prepare(_, let ballot) where ballot.node != peer,
            .accept(_, let ballot, _) where ballot.node != peer:
            context.act(.dropped(.forbidden))
        case .prepare(let key, let ballot):
            send(promise(key, ballot, &context), to: peer, &context)
        case .accept(let key, let ballot, let value):
            send(accept(key, ballot, value, &context), to: peer, &context)
        case .settled(let name, let ballot):
            settle(name, ballot, &context)
        case .hold(let name, let number, let nonce, let milliseconds):
            let length = Duration.milliseconds(Int64(milliseconds))
            guard length <= Self.holdLimit else {
                context.act(.dropped(.forbidden))
                return
            }
            let granted = grant(name, number: number, length: length, at: now)
            send(
                granted ? .holdGrant(name, nonce: nonce) : .holdRefusal(name, nonce: nonce),
                to: peer, &context)
        case .seen, .promise, .accepted, .refusal, .holdGrant, .holdRefusal, .want, .voters: break
        }
    }

    /// The longest hold that a holder may request.
    private static let holdLimit = Duration.seconds(600)

    /// Fencing numbers of a later generation are larger than all those of an earlier one.
    var firstState: LeaseState {
        LeaseState(number: UInt64((chain?.generation ?? 1) - 1) << 31, holder: nil)
    }

    private func isFree(_ name: String, state: LeaseState?, at now: BootInstant) -> Bool {
        let isHeld = holds[name].map { $0.until > now && $0.number >= state?.number ?? 0 } ?? false
        return state?.holder == nil || !(isHeld && rules.honorsHolds)
    }

    /// Records that `waiter` wants a lease, and returns whether it may try now.
    mutating func enqueue(_ waiter: NodeID, for name: String, at now: BootInstant) -> Bool {
        guard record?.slots[name] != nil else { return true }
        queues.add(waiter, to: name, until: now + timing.queryInterval * 2, at: now)
        return !queues.isReserved(name, against: waiter, at: now)
    }

    func hasRoom(for name: String) -> Bool {
        record?.slots[name] != nil || record?.slots.count ?? 0 < LeaseRecord.nameLimit
    }

    /// Why this voter can neither promise nor accept `ballot` for a lease.
    private func refusal(of ballot: Ballot, for name: String) -> LeaseMessage.Refusal? {
        if let higher = record?.slots[name]?.promised, higher > ballot {
            return .promisedHigher(higher)
        }
        return hasRoom(for: name) ? nil : .full
    }

    mutating func promise(_ key: LeaseMessage.Key, _ ballot: Ballot, _ context: inout LeaseContext)
        -> LeaseMessage.Body
    {
        highestRound = max(highestRound, ballot.round)
        switch key {
        case .lease(let name):
            if let refusal = refusal(of: ballot, for: name) {
                return .refusal(key, ballot, refusal)
            }
            var slot = record?.slots[name] ?? LeaseSlot()
            if slot.promised != ballot {
                slot.promised = ballot
                record?.slots[name] = slot
                queues.reserve(name, for: ballot.node, until: context.now + timing.resend)
                persist(&context)
            }
            return .promise(
                key, ballot,
                accepted: slot.accepted.map {
                    LeaseMessage.Mark(epoch: $0.epoch, ballot: $0.ballot)
                },
                slot.accepted.map { .lease($0.state) })
        case .voters:
            resetVoterSlot()
            if let promised = record?.voters.promised, promised > ballot {
                return .refusal(key, ballot, .promisedHigher(promised))
            }
            if record?.voters.promised != ballot {
                record?.voters.promised = ballot
                persist(&context)
            }
            return .promise(
                key, ballot,
                accepted: record?.voters.accepted.map {
                    LeaseMessage.Mark(epoch: epoch, ballot: $0.ballot)
                },
                record?.voters.accepted.map { .voters($0.members) })
        }
    }

    mutating func accept(
        _ key: LeaseMessage.Key, _ ballot: Ballot, _ value: LeaseMessage.Value,
        _ context: inout LeaseContext
    ) -> LeaseMessage.Body {
        switch (key, value) {
        case (.lease(let name), .lease(let state)):
            return accept(name, ballot, state, &context)
        case (.voters, .voters(let members)):
            return accept(members, ballot, &context)
        case (.lease, .voters), (.voters, .lease):
            preconditionFailure("a value belongs to its key")
        }
    }

    private mutating func accept(
        _ name: String, _ ballot: Ballot, _ state: LeaseState, _ context: inout LeaseContext
    ) -> LeaseMessage.Body {
        let key = LeaseMessage.Key.lease(name)
        if let refusal = refusal(of: ballot, for: name) { return .refusal(key, ballot, refusal) }
        var slot = record?.slots[name] ?? LeaseSlot()
        if let accepted = slot.accepted, accepted.ballot == ballot, accepted.epoch == epoch {
            return accepted.state == state
                ? .accepted(key, ballot, vote: []) : .refusal(key, ballot, .held)
        }
        if isBlockedByHold(name, state, at: context.now) { return .refusal(key, ballot, .held) }
        slot.promised = ballot
        slot.accepted = LeaseSlot.Accepted(ballot: ballot, epoch: epoch, state: state)
        record?.slots[name] = slot
        // Only the holder releases a lease, and only after its work has stopped.
        if state.holder == nil, holds[name]?.number == state.number { holds[name] = nil }
        persist(&context)
        return .accepted(key, ballot, vote: [])
    }

    /// Whether a hold blocks a later number now, including one possibly granted before a restart.
    private func isBlockedByHold(_ name: String, _ state: LeaseState, at now: BootInstant) -> Bool {
        guard rules.honorsHolds else { return false }
        if let hold = holds[name], hold.until > now, state.number > hold.number { return true }
        let known = record?.slots[name]?.accepted?.state.number ?? 0
        // Only the very first number can have no earlier holder.
        return now < startBarrier && state.number > known && state.number > 1
    }

    private mutating func grant(
        _ name: String, number: UInt64, length: Duration, at now: BootInstant
    ) -> Bool {
        if let known = record?.slots[name]?.accepted?.state.number, known > number { return false }
        guard hasRoom(for: name) else { return false }
        // Every hold has a slot in the record, which bounds the number of holds.
        if record?.slots[name] == nil { record?.slots[name] = LeaseSlot() }
        if let hold = holds[name], hold.number > number, hold.until > now { return false }
        let until = now + max(length, timing.hold) * 2
        holds[name] = Hold(number: number, until: max(until, holds[name]?.until ?? now))
        return true
    }

    mutating func grantOwn(_ name: String, number: UInt64, at now: BootInstant) -> Bool {
        isVoter && grant(name, number: number, length: timing.hold, at: now)
    }

    /// Handles the news that the value of `ballot` was chosen.
    mutating func settle(_ name: String, _ ballot: Ballot, _ context: inout LeaseContext) {
        let present = epoch
        guard let accepted = record?.slots[name]?.accepted, accepted.ballot == ballot,
            accepted.epoch == present
        else { return }
        if record?.slots[name]?.settledEpoch != present {
            record?.slots[name]?.settledEpoch = present
            persist(&context)
        }
        guard accepted.state.holder == nil, record?.slots[name]?.promised == ballot,
            let next = queues.passTurn(
                of: name, from: ballot.node, until: context.now + timing.resend, at: context.now)
        else { return }
        if next == node {
            seen(name, accepted.state, isFree: true, by: node, &context)
        } else {
            send(.seen(name, accepted.state, isFree: true), to: next, &context)
        }
    }
}
