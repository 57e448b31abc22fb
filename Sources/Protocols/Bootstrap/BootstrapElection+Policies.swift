import MeshBase

extension BootstrapPolicy {
    /// Every policy that a cloud-config can specify, by hash. Messages carry only the hash.
    static let configurable: [Bytes32: BootstrapPolicy] = Dictionary(
        uniqueKeysWithValues: (1...voterLimitMaximum).flatMap(configurable(voters:)).map {
            ($0.hash, $0)
        })

    fileprivate static func configurable(voters: Int) -> [BootstrapPolicy] {
        stride(from: 1, through: voters, by: 2).map {
            BootstrapPolicy(voterLimit: voters, servers: $0)
        }
    }
}

extension BootstrapRecord {
    /// Whether the record has no vote and no decision, so that it is valid under any policy.
    var isBlank: Bool {
        generation == 1 && claim == WriteOnceRegister() && outcome == WriteOnceRegister()
    }
}

/// Machines whose policies differ. An edgevpn token has no policy, so each machine takes one from
/// its own configuration.
///
/// 1. A node votes under one policy only, whatever its configuration specifies later.
/// 2. No node starts a bootstrap while it knows of a voter or a founder with another policy.
/// 3. Until its first vote, a node that cannot be the founder uses the policy of one that can.
/// 4. Every node adopts the policy of a certified cluster.
extension BootstrapElection {
    /// Enough to alert an operator.
    private static let rivalLimit: Int = 16

    /// The nodes that may bootstrap a cluster under another policy, ascending.
    var policyRivals: [NodeID] {
        isReady || record.appointment != nil
            ? [] : rivalSeenAt.filter { latest - $0.value < timing.absence }.keys.sorted()
    }

    /// Handles an authenticated message with another policy.
    ///
    /// - Returns: whether this node has adopted that policy.
    mutating func reconcilePolicy(
        with message: BootstrapMessage, from peer: NodeID, _ context: inout BootstrapContext
    ) -> Bool {
        let status = message.body.status
        if configuration.hasLocalPolicy, !configuration.mayFound, record.isBlank,
            status?.mayFound == true, let other = BootstrapPolicy.configurable[message.policyHash]
        {
            adopt(other)
            return true
        }
        context.act(.dropped(.foreignPolicy))
        // A newcomer must learn of the cluster before it bootstraps one with other newcomers.
        if isReady, case .probe = message.body {
            send(.status(ownStatus), to: peer, &context)
        }
        if status?.knowsOutcome == true, !isReady { voterSelection.clusterReportedAt = context.now }
        guard !isReady, record.appointment == nil, status.map({ $0.votes || $0.mayFound }) ?? true
        else {
            rivalSeenAt[peer] = nil
            return false
        }
        rivalSeenAt = rivalSeenAt.filter { context.now - $0.value < timing.absence }
        if rivalSeenAt[peer] == nil {
            guard rivalSeenAt.count < Self.rivalLimit else { return false }
            context.act(
                .alarm(
                    .foreignPolicy,
                    "node \(peer.short) uses a different bootstrap policy; its votes are rejected"))
        }
        rivalSeenAt[peer] = context.now
        return false
    }

    /// Keeps a `ready` certificate of another policy until its voters are known.
    mutating func noteForeignOutcome(
        _ certificate: DecisionCertificate, _ context: inout BootstrapContext
    ) {
        let statement = certificate.statement
        guard configuration.hasLocalPolicy, recordProblem == nil, statement.value.isReady,
            !isSuperseded(statement),
            statement.generation >= record.generation + (record.appointment == nil ? 0 : 1),
            record.outcome.value != statement.value
        else { return }
        // A certificate has exactly a quorum of votes, which leaves two values of T.
        let other = (1...BootstrapPolicy.voterLimitMaximum)
            .filter { BootstrapPolicy(voterLimit: $0).quorum == certificate.votes.count }
            .flatMap(BootstrapPolicy.configurable(voters:))
            .first { other in
                other != policy
                    && certificate.isValid(
                        meshID: configuration.meshID, policy: other, signer: signer
                    ) { _ in true }
            }
        guard let other else { return }
        foreignOutcome = (other, certificate)
        context.actions += certificate.votes.filter { !isVoter($0.voter) }.map {
            .voterUnknown($0.voter)
        }
    }

    mutating func adoptForeignOutcomeIfProven(_ context: inout BootstrapContext) {
        guard let (other, certificate) = foreignOutcome,
            certificate.votes.allSatisfy({ isVoter($0.voter) })
        else { return }
        foreignOutcome = nil
        if !isReady {
            abortEverything(reason: "another bootstrap was certified", &context)
            enter(generation: certificate.statement.generation, proof: nil, at: context.now)
            adopt(other)
        }
        learn(certificate, &context)
    }

    private mutating func adopt(_ other: BootstrapPolicy) {
        (policy, record.policyHash) = (other, other.hash)
        (tally, probes.reports, rivalSeenAt) = (VoteTally(), [:], [:])
    }
}

extension BootstrapMessage.Body {
    fileprivate var status: PeerStatus? {
        switch self {
        case .probe(let status), .status(let status): status
        case .prepare, .promise, .accept, .accepted, .refusal, .hold, .holdGrant, .holdRefusal,
            .votes, .reset:
            nil
        }
    }
}
