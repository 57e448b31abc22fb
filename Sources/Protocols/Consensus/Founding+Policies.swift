import MeshBase

extension GenesisPolicy {
    /// Every policy that a cloud-config can specify, by hash. Messages carry only the hash.
    static let configurable: [Bytes32: GenesisPolicy] = Dictionary(
        uniqueKeysWithValues: (1...voterLimitMaximum).flatMap(configurable(voters:)).map {
            ($0.hash, $0)
        })

    fileprivate static func configurable(voters: Int) -> [GenesisPolicy] {
        stride(from: 1, through: voters, by: 2).map {
            GenesisPolicy(voterLimit: voters, servers: $0)
        }
    }
}

extension FoundingRecord {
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
extension Founding {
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
        with message: FoundingMessage, from peer: NodeID, at now: BootInstant,
        into actions: inout [FoundingAction]
    ) -> Bool {
        let status = message.body.status
        if configuration.hasLocalPolicy, !configuration.mayFound, record.isBlank,
            status?.mayFound == true, let other = GenesisPolicy.configurable[message.policyHash]
        {
            adopt(other)
            return true
        }
        actions.append(.dropped(.foreignPolicy))
        // A newcomer must learn of the cluster before it bootstraps one with other newcomers.
        if isReady, case .probe = message.body {
            send(.status(ownStatus), to: peer, into: &actions)
        }
        if status?.knowsOutcome == true, !isReady { voterSelection.clusterReportedAt = now }
        guard !isReady, record.appointment == nil, status.map({ $0.votes || $0.mayFound }) ?? true
        else {
            rivalSeenAt[peer] = nil
            return false
        }
        rivalSeenAt = rivalSeenAt.filter { now - $0.value < timing.absence }
        if rivalSeenAt[peer] == nil {
            guard rivalSeenAt.count < Self.rivalLimit else { return false }
            actions.append(
                .alarm(
                    .foreignPolicy,
                    "node \(peer.short) uses a different bootstrap policy; its votes are rejected"))
        }
        rivalSeenAt[peer] = now
        return false
    }

    /// Keeps a `ready` certificate of another policy until its voters are known.
    mutating func noteForeignOutcome(
        _ certificate: DecisionCertificate, into actions: inout [FoundingAction]
    ) {
        let statement = certificate.statement
        guard configuration.hasLocalPolicy, recordProblem == nil, statement.value.isReady,
            !isSuperseded(statement),
            statement.generation >= record.generation + (record.appointment == nil ? 0 : 1),
            record.outcome.value != statement.value
        else { return }
        // A certificate has exactly a quorum of votes, which leaves two values of T.
        let other = (1...GenesisPolicy.voterLimitMaximum)
            .filter { GenesisPolicy(voterLimit: $0).quorum == certificate.votes.count }
            .flatMap(GenesisPolicy.configurable(voters:))
            .first { other in
                other != policy
                    && certificate.isValid(
                        meshID: configuration.meshID, policy: other, signer: signer
                    ) { _ in true }
            }
        guard let other else { return }
        foreignOutcome = (other, certificate)
        actions += certificate.votes.filter { !isVoter($0.voter) }.map { .voterUnknown($0.voter) }
    }

    mutating func adoptForeignOutcomeIfProven(
        at now: BootInstant, into actions: inout [FoundingAction]
    ) {
        guard let (other, certificate) = foreignOutcome,
            certificate.votes.allSatisfy({ isVoter($0.voter) })
        else { return }
        foreignOutcome = nil
        if !isReady {
            abortEverything(reason: "another bootstrap was certified", into: &actions)
            enter(generation: certificate.statement.generation, proof: nil, at: now)
            adopt(other)
        }
        learn(certificate, at: now, into: &actions)
    }

    private mutating func adopt(_ other: GenesisPolicy) {
        (policy, record.policyHash) = (other, other.hash)
        (tally, reports, rivalSeenAt) = (VoteTally(), [:], [:])
    }
}

extension FoundingMessage.Body {
    fileprivate var status: PeerStatus? {
        switch self {
        case .probe(let status), .status(let status): status
        case .prepare, .promise, .accept, .accepted, .refusal, .hold, .holdGrant, .holdRefusal,
            .votes, .reset:
            nil
        }
    }
}
