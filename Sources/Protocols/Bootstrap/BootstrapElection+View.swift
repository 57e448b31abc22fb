import MeshBase

extension BootstrapElection {

    /// The state as of the last call.
    package var view: BootstrapView { BootstrapNarrator(election: self).view }

    /// The phase and a human-readable reason.
    package var phaseAndReason: (phase: BootstrapView.Phase, reason: String) {
        BootstrapNarrator(election: self).phaseAndReason
    }

    package var generation: UInt32 { record.generation }

    /// See ``BootstrapView/owner``.
    package var owner: NodeID? { record.outcome.value?.ready?.owner ?? claimOwner }

    /// See ``BootstrapView/startDeadline``.
    package var startDeadline: BootInstant? { start?.deadline }

    /// The CA hash in the certified `ready` outcome.
    package var readyCAHash: Bytes32? { record.outcome.value?.ready?.caHash }

    /// The facts in the certified `ready` outcome.
    package var readyFacts: [UInt8] { record.outcome.value?.ready?.facts ?? [] }

    /// Describes a violated safety assumption, while the violation lasts.
    var alarm: String? {
        if record.hasLostVotes || record.hasContradiction || hasTooManyVoters
            || recordProblem != nil
        {
            return votingProblem
        }
        if isContested { return Self.contestText }
        return policyRivals.first.map {
            "node \($0.short) uses a different bootstrap policy"
        }
    }

    /// Hashes all state that affects future behavior.
    package func fingerprint(into fingerprint: inout Fingerprint) {
        fingerprint.mix(record.encoded)
        fingerprint.mix(configuration.hasLocalData)
        fingerprint.mix(hasSaved)
        fingerprint.mix(observingSince)
        probes.fingerprint(into: &fingerprint)
        for voter in excessVoters.sorted() { fingerprint.mix(voter) }
        for rival in rivalSeenAt.keys.sorted() {
            fingerprint.mix(rival)
            fingerprint.mix(rivalSeenAt[rival])
        }
        if let foreignOutcome { fingerprint.mix(foreignOutcome.certificate.encoded) }
        voterSelection.fingerprint(into: &fingerprint)
        fingerprint.mix(choice?.encoded ?? [])
        tally.fingerprint(into: &fingerprint)
        fingerprint.mix(grantedUntil)
        proposal?.proposer.fingerprint(into: &fingerprint)
        fingerprint.mix(proposal?.resendAt)
        fingerprint.mix(proposal?.endsAt)
        fingerprint.mix(proposalDue)
        fingerprint.mix(backoffUntil)
        fingerprint.mix(failures)
        fingerprint.mix(Int(highestRound))
        fingerprint.mix(operatorWantsInit)
        fingerprint.mix(operatorWantsTakeover)
        fingerprint.mix(UInt64(hold?.nonce ?? 0))
        for voter in (hold?.grants ?? []).sorted() { fingerprint.mix(voter) }
        fingerprint.mix(hold?.resendAt)
        fingerprint.mix(start?.deadline)
        fingerprint.mix(start?.report?.caHash.bytes ?? [])
        fingerprint.mix(start?.report?.facts ?? [])
        fingerprint.mix(retryStartAt)
        fingerprint.mix(sawAbandonment)
        fingerprint.mix(ownerLastSeenAt)
        fingerprint.mix(fenceRequested)
        fingerprint.mix(wasFenced)
        fingerprint.mix(lastFailure ?? "")
        for order in [leaseAppointment, endorsement].compactMap(\.self) {
            fingerprint.mix(order.encoded)
        }
        if let supersession { fingerprint.mix(supersession.encoded) }
        for order in orders.held { fingerprint.mix(Int(clamping: order.id.generation)) }
        if let contest { fingerprint.mix(contest.alarmAt) }
        if lacksAddress { fingerprint.mix(lacksAddress) }
        if lacksDatastore { fingerprint.mix(-1) }
        if priorCluster != .notFound { fingerprint.mix(priorCluster.rawValue) }
        if let allowedFounders {
            fingerprint.mix(allowedFounders.count)
            for founder in allowedFounders.sorted() { fingerprint.mix(founder) }
        }
    }
}
