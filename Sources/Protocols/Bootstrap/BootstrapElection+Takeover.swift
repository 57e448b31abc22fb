import MeshBase

/// Taking over from an unresponsive founder.
extension BootstrapElection {
    /// When this node automatically takes over from an unresponsive owner.
    var takeoverDue: BootInstant? {
        guard case .minutes(let minutes) = policy?.takeover, takeoverProblem == nil,
            let owner = claimOwner, owner != node, !isReady
        else { return nil }
        return ownerLastSeenAt + max(.seconds(60 * minutes), timing.hold * 2)
    }

    /// `cluster takeover`: abandons the current owner's claim. This needs a quorum of voters that
    /// have not granted the owner a hold within twice the hold duration.
    package mutating func operatorTakeover(_ context: inout BootstrapContext)
        throws(BootstrapCommandError)
    {
        if isReady {
            throw BootstrapCommandError("the cluster is ready; there is nothing to take over")
        }
        if let problem = votingProblem { throw BootstrapCommandError(problem) }
        guard claimOwner != nil else {
            throw BootstrapCommandError("no node holds the bootstrap claim")
        }
        if let problem = takeoverProblem { throw BootstrapCommandError(problem) }
        operatorWantsTakeover = true
        if start != nil {
            stopDatastore(reason: "an operator ran `cluster takeover`", &context)
        }
        if !rules.requiresAbandonment {
            operatorWantsInit = true
            enter(generation: record.generation + 1, proof: nil, at: context.now)
        }
        advance(&context)
    }

    /// A takeover is impossible if q = T, because the owner itself would have to agree.
    var takeoverProblem: String? {
        guard let policy = votingPolicy, policy.quorum < policy.voterLimit else {
            return
                "all \(votingPolicy?.voterLimit ?? 0) voters must agree, including the founder; if the "
                + "founder is lost, reset the bootstrap with the admin key"
        }
        return nil
    }
}
