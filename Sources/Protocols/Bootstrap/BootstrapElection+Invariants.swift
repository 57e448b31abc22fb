import MeshBase

/// The invariants of docs/development/protocols/founding.md that one node can check. They hold
/// after every step, for any input. A node that finds a violation stops, because continuing could
/// bootstrap a second cluster.
extension BootstrapElection {
    /// A description of the violated invariant, if any.
    package var brokenInvariant: String? {
        if start != nil, claimOwner != node || record.startedGeneration != record.generation {
            return "I2: a datastore is running here without the claim"
        }
        if let claimOwner, let ready = record.outcome.value?.ready, ready.owner != claimOwner {
            return "I3: the certified founder does not hold the claim"
        }
        if record.generation > 1, !isReady, record.reset?.generation != record.generation,
            record.appointment == nil, !record.awaitsSuccessor,
            record.abandonment?.statement.generation != record.generation - 1
        {
            return "I4: generation \(record.generation) has no reason to exist"
        }
        if isReady, proposal != nil || hold != nil || start != nil {
            return "I5: the bootstrap continues after it was certified"
        }
        if let start, start.deadline <= latest {
            return "I7: a datastore runs past its deadline"
        }
        return nil
    }

    /// I6: a vote must be persisted before it is sent.
    func assertDurability(of body: BootstrapMessage.Body) {
        guard rules == BootstrapRules() else { return }
        switch body {
        case .promise(let register, _, _, _), .accepted(let register, _, _, _):
            precondition(
                savedAcceptors[register] == record[register].acceptor,
                "I6: a vote was sent before it was durable")
        case .probe, .status, .prepare, .accept, .refusal, .hold, .holdGrant, .holdRefusal,
            .votes, .reset:
            break
        }
    }

    /// Skipped only when the simulator disables rules on purpose to observe the result.
    func assertInvariants() {
        guard rules == BootstrapRules() else { return }
        if let brokenInvariant { preconditionFailure(brokenInvariant) }
    }
}
