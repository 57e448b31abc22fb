import MeshBase

extension BootstrapElection {
    /// The state as of the last call.
    package var view: BootstrapView {
        let (phase, reason) = phaseAndReason
        return BootstrapView(
            phase: phase, generation: generation, owner: owner, isOwner: owner == node,
            votersSeen: voters.sorted(), voters: voterViews,
            answering: answering(at: latest), present: presentMachines(at: latest),
            quorum: policy == nil ? 0 : quorum, reason: reason, startDeadline: startDeadline,
            claimCertificate: record.claim.certificate,
            readyCertificate: isReady ? record.outcome.certificate : nil, reset: record.reset,
            alarm: alarm, takeoverDue: takeoverDue,
            takeoverProblem: policy == nil ? nil : takeoverProblem, votingProblem: votingProblem,
            timeSinceOwnerSeen: claimOwner.flatMap { $0 == node ? nil : latest - ownerLastSeenAt },
            policyRivals: policyRivals, hasSplitBrain: record.hasContradiction || isContested,
            witnesses: voterSelection.witnesses.union(isWitness ? [node] : []),
            isInitRequested: operatorWantsInit)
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

    private var voterViews: [BootstrapView.VoterView] {
        voters.sorted().map { voter in
            if voter == node {
                return BootstrapView.VoterView(
                    node: node, answers: canVote, mayFound: ownStatus.mayFound,
                    hasLocalData: ownStatus.hasLocalData, silence: .zero)
            }
            let report = reports[voter]
            let silence = report.map { latest - $0.at }
            return BootstrapView.VoterView(
                node: voter, answers: silence.map { $0 <= timing.statusLifetime } ?? false,
                mayFound: report?.status.mayFound ?? false,
                hasLocalData: report?.status.hasLocalData ?? false, silence: silence)
        }
    }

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

    /// The phase and a human-readable reason.
    package var phaseAndReason: (phase: BootstrapView.Phase, reason: String) {
        if isReady {
            return (.ready, alarm.map { "the cluster is ready; \($0)" } ?? "the cluster is ready")
        }
        if policy == nil, !configuration.mayFound {
            return (.none, "this node is configured not to bootstrap a cluster")
        }
        // A contested founder finishes, so that the operator can keep either cluster.
        if let alarm, !isContested || !isOwner || !canVote { return (.alarm, alarm) }
        if policy == nil { return (.refused, votingProblem ?? "") }
        if let owner = claimOwner {
            return owner == node ? ownerPhaseAndReason : (.starting, followerReason(owner))
        }
        if wasFenced, hasDataToFence {
            return (
                .fenced,
                "this node's bootstrap claim was abandoned; moving its data to a backup directory"
            )
        }
        if let obstacle = priorClusterObstacle, obstacle == .clusterExists {
            return (.waiting, obstacle.text)
        }
        if isCandidate {
            return (.waiting, voterSelectionObstacle(at: latest)?.text ?? "about to vote")
        }
        if proposal != nil { return (.claiming, "requesting the bootstrap claim from the voters") }
        if let problem = bootstrapProblem ?? votingProblem {
            let hopes = configuration.mayFound && !isOtherDesignated && isAllowedFounder(node)
            return (hopes ? .refused : .waiting, problem + "; waiting for a founder")
        }
        if let policy = votingPolicy, !policy.foundsFromTokenAlone, !operatorWantsInit {
            return (.refused, claimObstacle(at: latest) ?? "")
        }
        return (.waiting, claimObstacle(at: latest) ?? "waiting for this node's turn to propose")
    }

    private var isOtherDesignated: Bool {
        if case .designated(let only) = votingPolicy?.mode { only != node } else { false }
    }

    private var ownerPhaseAndReason: (BootstrapView.Phase, String) {
        let failure = lastFailure.map { "; the last start failed: \($0)" } ?? ""
        if start?.report != nil {
            return (.starting, "waiting for the voters to certify the bootstrap")
        }
        if start != nil {
            let text = lacksAddress ? bootstrapProblem : nil
            return (.starting, (text ?? "this node is starting the datastore") + failure)
        }
        if sawAbandonment || operatorWantsTakeover {
            return (.fenced, "this node's bootstrap claim is being abandoned")
        }
        if let problem = bootstrapProblem { return (.refused, problem) }
        let text =
            "this node holds the bootstrap claim and is waiting for \(quorum) voters to confirm it"
            + failure
        return wasFenced
            ? (.fenced, "the bootstrap was not certified in time; " + text) : (.claiming, text)
    }

    private func followerReason(_ owner: NodeID) -> String {
        if operatorWantsTakeover { return "taking over from node \(owner.short)" }
        let silence = latest - ownerLastSeenAt
        if silence > timing.hold {
            let seconds = Int(silence.inSeconds)
            return "node \(owner.short) holds the bootstrap claim and has not responded for "
                + "\(seconds) s"
        }
        return "node \(owner.short) is bootstrapping the cluster"
    }

    /// Hashes all state that affects future behavior.
    package func fingerprint(into fingerprint: inout Fingerprint) {
        fingerprint.mix(record.encoded)
        fingerprint.mix(configuration.hasLocalData)
        fingerprint.mix(hasSaved)
        fingerprint.mix(observingSince)
        for peer in reachable { fingerprint.mix(peer) }
        for peer in reports.keys.sorted() {
            fingerprint.mix(peer)
            fingerprint.mix(Int(reports[peer]?.status.bits ?? 0))
            fingerprint.mix(reports[peer]?.at)
        }
        fingerprint.mix(lastProbe)
        fingerprint.mix(nextProbe)
        fingerprint.mix(probeCursor)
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
        for order in heldOrders { fingerprint.mix(Int(clamping: order.id.generation)) }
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
