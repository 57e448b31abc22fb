import MeshBase

/// Describes the state of a ``BootstrapElection`` for the operator.
struct BootstrapNarrator {
    let election: BootstrapElection

    var view: BootstrapView {
        let (phase, reason) = phaseAndReason
        return BootstrapView(
            phase: phase, generation: election.generation, owner: election.owner,
            isOwner: election.owner == election.node,
            votersSeen: election.voters.sorted(), voters: voterViews,
            answering: election.answering(at: election.latest),
            present: election.presentMachines(at: election.latest),
            quorum: election.policy == nil ? 0 : election.quorum, reason: reason,
            startDeadline: election.startDeadline,
            claimCertificate: election.record.claim.certificate,
            readyCertificate: election.isReady ? election.record.outcome.certificate : nil,
            reset: election.record.reset,
            alarm: election.alarm, takeoverDue: election.takeoverDue,
            takeoverProblem: election.policy == nil ? nil : election.takeoverProblem,
            votingProblem: election.votingProblem,
            timeSinceOwnerSeen: election.claimOwner.flatMap {
                $0 == election.node ? nil : election.latest - election.ownerLastSeenAt
            },
            policyRivals: election.policyRivals,
            hasSplitBrain: election.record.hasContradiction || election.isContested,
            witnesses: election.voterSelection.witnesses.union(
                election.isWitness ? [election.node] : []),
            isInitRequested: election.operatorWantsInit)
    }

    private var voterViews: [BootstrapView.VoterView] {
        election.voters.sorted().map { voter in
            if voter == election.node {
                return BootstrapView.VoterView(
                    node: election.node, answers: election.canVote,
                    mayFound: election.ownStatus.mayFound,
                    hasLocalData: election.ownStatus.hasLocalData, silence: .zero)
            }
            let report = election.probes.reports[voter]
            let silence = report.map { election.latest - $0.at }
            return BootstrapView.VoterView(
                node: voter, answers: silence.map { $0 <= election.timing.statusLifetime } ?? false,
                mayFound: report?.status.mayFound ?? false,
                hasLocalData: report?.status.hasLocalData ?? false, silence: silence)
        }
    }

    var phaseAndReason: (phase: BootstrapView.Phase, reason: String) {
        if election.isReady {
            return (
                .ready,
                election.alarm.map { "the cluster is ready; \($0)" } ?? "the cluster is ready"
            )
        }
        if election.policy == nil, !election.configuration.mayFound {
            return (.none, "this node is configured not to bootstrap a cluster")
        }
        // A contested founder finishes, so that the operator can keep either cluster.
        if let alarm = election.alarm,
            !election.isContested || !election.isOwner || !election.canVote
        {
            return (.alarm, alarm)
        }
        if election.policy == nil { return (.refused, election.votingProblem ?? "") }
        if let owner = election.claimOwner {
            return owner == election.node ? ownerPhaseAndReason : (.starting, followerReason(owner))
        }
        if election.wasFenced, election.hasDataToFence {
            return (
                .fenced,
                "this node's bootstrap claim was abandoned; moving its data to a backup directory"
            )
        }
        if let obstacle = election.priorClusterObstacle, obstacle == .clusterExists {
            return (.waiting, obstacle.text)
        }
        if election.isCandidate {
            return (
                .waiting,
                election.voterSelectionObstacle(at: election.latest)?.text ?? "about to vote"
            )
        }
        if election.proposal != nil {
            return (.claiming, "requesting the bootstrap claim from the voters")
        }
        if let problem = election.bootstrapProblem ?? election.votingProblem {
            let hopes =
                election.configuration.mayFound && !isOtherDesignated
                && election.isAllowedFounder(election.node)
            return (hopes ? .refused : .waiting, problem + "; waiting for a founder")
        }
        if let policy = election.votingPolicy, !policy.foundsFromTokenAlone,
            !election.operatorWantsInit
        {
            return (.refused, election.claimObstacle(at: election.latest) ?? "")
        }
        return (
            .waiting,
            election.claimObstacle(at: election.latest) ?? "waiting for this node's turn to propose"
        )
    }

    private var isOtherDesignated: Bool {
        if case .designated(let only) = election.votingPolicy?.mode {
            only != election.node
        } else {
            false
        }
    }

    private var ownerPhaseAndReason: (BootstrapView.Phase, String) {
        let failure = election.lastFailure.map { "; the last start failed: \($0)" } ?? ""
        if election.start?.report != nil {
            return (.starting, "waiting for the voters to certify the bootstrap")
        }
        if election.start != nil {
            let text = election.lacksAddress ? election.bootstrapProblem : nil
            return (.starting, (text ?? "this node is starting the datastore") + failure)
        }
        if election.sawAbandonment || election.operatorWantsTakeover {
            return (.fenced, "this node's bootstrap claim is being abandoned")
        }
        if let problem = election.bootstrapProblem { return (.refused, problem) }
        let text =
            "this node holds the bootstrap claim and is waiting for \(election.quorum) voters to confirm it"
            + failure
        return election.wasFenced
            ? (.fenced, "the bootstrap was not certified in time; " + text) : (.claiming, text)
    }

    private func followerReason(_ owner: NodeID) -> String {
        if election.operatorWantsTakeover { return "taking over from node \(owner.short)" }
        let silence = election.latest - election.ownerLastSeenAt
        if silence > election.timing.hold {
            let seconds = Int(silence.inSeconds)
            return "node \(owner.short) holds the bootstrap claim and has not responded for "
                + "\(seconds) s"
        }
        return "node \(owner.short) is bootstrapping the cluster"
    }
}
