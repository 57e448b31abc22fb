import MeshBase

/// The claim owner's hold request to all voters. Grants with the same nonce count together.
struct HoldRequest: Hashable, Sendable {
    let nonce: UInt64
    /// The deadline is measured from this instant, which precedes every grant.
    let askedAt: BootInstant
    var grants: Set<NodeID> = []
    var resendAt: BootInstant
    let endsAt: BootInstant
}

/// The claim owner's running, uncertified datastore.
struct DatastoreStart: Hashable, Sendable {
    let deadline: BootInstant
    var report: ReadyReport?
}

/// The host's report on the datastore that it started.
struct ReadyReport: Hashable, Sendable {
    let caHash: Bytes32
    let facts: [UInt8]
}

extension BootstrapElection {
    /// Proposes `ready` once the datastore is healthy.
    ///
    /// - Parameters:
    ///   - caHash: the hash of the datastore's CA.
    ///   - facts: up to 64 bytes that the outcome fixes permanently, such as the founder's address.
    package mutating func datastoreReady(
        caHash: Bytes32, facts: [UInt8] = [], _ context: inout BootstrapContext
    ) {
        precondition(facts.count <= Outcome.factsLimit, "facts have a bound")
        fenceIfDue(&context)
        start?.report = ReadyReport(caHash: caHash, facts: facts)
        advance(&context)
    }

    /// Stops a datastore that failed to start, and retries after a backoff.
    package mutating func datastoreFailed(reason: String, _ context: inout BootstrapContext) {
        lastFailure = String(reason.prefix(200))
        if start != nil {
            stopDatastore(reason: "the datastore failed to start", &context)
            retryStartAt = context.now + timing.backoffLimit
        }
        advance(&context)
    }

    /// Records that an abandoned bootstrap's data was archived, which makes this node eligible
    /// again.
    package mutating func datastoreFenced(_ context: inout BootstrapContext) {
        guard hasDataToFence || hasForeignData else { return }
        record.startedGeneration = 0
        configuration.hasLocalData = false
        fenceRequested = false
        save(&context)
        advance(&context)
    }

    /// Stops a datastore past its deadline, and fences data from an earlier generation.
    mutating func fenceIfDue(_ context: inout BootstrapContext) {
        if let start, context.now >= start.deadline, rules.obeysDeadline {
            stopDatastore(reason: "the bootstrap was not certified in time", &context)
            wasFenced = true
        }
        if hasDataToFence, !fenceRequested {
            fenceRequested = true
            wasFenced = true
            context.act(.fenceDatastore(generation: record.startedGeneration))
        }
    }

    mutating func stopDatastore(reason: String, _ context: inout BootstrapContext) {
        start = nil
        hold = nil
        context.act(.stopDatastore(reason: reason))
    }

    /// Cancels this node's proposal and hold request, and stops its uncertified datastore.
    mutating func abortEverything(reason: String, _ context: inout BootstrapContext) {
        proposal = nil
        proposalDue = nil
        hold = nil
        if start != nil { stopDatastore(reason: reason, &context) }
    }

    private func shouldHold(at now: BootInstant) -> Bool {
        isOwner && canVote && start == nil && now >= retryStartAt && !operatorWantsTakeover
            && !hasForeignData && !hasDataToFence && configuration.mayFound && !lacksAddress
            && !lacksDatastore && !sawAbandonment && isAllowedFounder(node)
    }

    mutating func stepHold(_ context: inout BootstrapContext) {
        let now = context.now
        guard shouldHold(at: now) else {
            hold = nil
            return
        }
        if let hold, now < hold.endsAt {
            if now >= hold.resendAt { requestHold(&context) }
            return
        }
        hold = HoldRequest(
            nonce: context.random.next(), askedAt: now, resendAt: now, endsAt: now + timing.attempt)
        guard grant(timing.hold, at: now) else {
            sawAbandonment = true
            hold = nil
            return
        }
        requestHold(&context)
        receiveGrant(nonce: hold?.nonce ?? 0, from: node, &context)
    }

    private mutating func requestHold(_ context: inout BootstrapContext) {
        guard var hold else { return }
        hold.resendAt = context.now + timing.resendInterval
        self.hold = hold
        let milliseconds = UInt32(clamping: timing.hold.clampedNanoseconds / 1_000_000)
        for voter in reachableVoters where !hold.grants.contains(voter) {
            send(.hold(nonce: hold.nonce, milliseconds: milliseconds), to: voter, &context)
        }
    }

    mutating func receiveGrant(nonce: UInt64, from peer: NodeID, _ context: inout BootstrapContext)
    {
        guard isVoter(peer) else {
            context.act(.dropped(.notAVoter))
            return
        }
        guard let asked = hold, asked.nonce == nonce, shouldHold(at: context.now) else {
            context.act(.dropped(.stale))
            return
        }
        hold?.grants.insert(peer)
        guard let grants = hold?.grants.count, grants >= quorum else { return }
        let deadline = asked.askedAt + timing.hold
        hold = nil
        guard context.now < deadline else { return }
        start = DatastoreStart(deadline: deadline)
        wasFenced = false
        record.startedGeneration = record.generation
        save(&context)
        context.act(.startDatastore(generation: record.generation, deadline: deadline))
    }

    mutating func receiveHoldRefusal(
        nonce: UInt64, from peer: NodeID, _ context: inout BootstrapContext
    ) {
        guard isVoter(peer), let asked = hold, asked.nonce == nonce else {
            context.act(.dropped(.stale))
            return
        }
        sawAbandonment = true
        hold = nil
    }
}
