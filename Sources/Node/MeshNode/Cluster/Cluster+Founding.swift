import Membership
import ClusterPlan
import Consensus
import Ledger
import MeshBase

/// Drives the election of the founder.
extension Cluster {
    /// Passes an input to the bootstrap state machine.
    ///
    /// - Returns: why an operator command was rejected.
    @discardableResult
    mutating func stepFounding(
        _ input: FoundingInput, _ context: inout StepContext
    ) -> FoundingCommandError? {
        var results: [FoundingAction] = []
        let refusal = deferIfHeld(input) ? nil : loggedStep(input, into: &results, &context)
        for result in results { apply(result, &context) }
        context.revisions.bootstrap &+= 1
        return refusal
    }

    private mutating func apply(_ result: FoundingAction, _ context: inout StepContext) {
        switch result {
        case .persist(let record):
            context.act(.persist(.founding(record)))
        case .send(let node, let message):
            context.emit(.frame(ControlFrame(kind: .founding, body: message), to: node))
        case .startDatastore(let generation, _):
            context.log(
                .notice, "this node is bootstrapping the cluster (generation \(generation))")
        case .stopDatastore(let reason):
            context.log(.warning, "stopping the datastore: \(reason)")
        case .fenceDatastore(let generation):
            context.log(
                .warning, "bootstrap generation \(generation) was abandoned; its data is fenced")
        case .decided(let certificate):
            publish(certificate, &context)
        case .reset(let reset):
            publish(reset, &context)
        case .choice(let choice):
            publish(choice, &context)
        case .appointed(let appointment):
            publish(appointment, &context)
        case .superseded(let statement):
            publish(statement, &context)
        case .objection(let objection):
            publish(objection, &context)
        case .becomeVoter:
            context.emit(.voterRoleGained)
        case .voterUnknown(let node):
            context.emit(.memberMissing(node))
        case .alarm(_, let text):
            context.log(.error, "alarm: \(text)")
        case .dropped(let reason):
            context.drop("founding \(reason)")
        }
    }

    mutating func runFoundingTimers(_ context: inout StepContext) {
        guard context.isDue(founding.deadline) else { return }
        stepFounding(.timeout, &context)
    }

    /// Summarizes the bootstrap state for the coordinator.
    ///
    /// - Returns: `nil` if the summary has not changed.
    mutating func updateSummary() -> FoundingSummary? {
        let current = FoundingSummary(founding)
        guard current != summary else { return nil }
        summary = current
        return current
    }

    func election(as certificate: MembershipCertificate) -> ElectionState {
        ElectionState(
            isOver: summary?.phase == .ready, isProven: founding.readyCAHash != nil,
            isCandidate: founding.isCandidate || founding.isWitness,
            isVoter: certificate.roles.contains(.voter))
    }

    /// Records whether a member's promises list the voters that it knows.
    mutating func recordCapabilities(
        _ capabilities: UInt32, of node: NodeID, _ context: inout StepContext
    ) {
        guard capabilities & Cluster.namesVoters != 0, founding.readyCAHash == nil,
            !founding.sendsVoterList(node)
        else { return }
        stepFounding(.namesVoters(node), &context)
    }

    /// The capability bit of a node whose promises list the voters that it knows.
    static let namesVoters: UInt32 = 8
}

/// Publishes bootstrap certificates in the ledger, so that they also reach nodes that are not
/// connected to a voter.
extension Cluster {
    private static let decisionPrefix = "decision/"

    static func isDecision(_ entry: LedgerEntry) -> Bool { entry.key.hasPrefix(decisionPrefix) }

    private func publish(_ certificate: DecisionCertificate, _ context: inout StepContext) {
        let statement = certificate.statement
        context.log(
            .notice,
            "bootstrap vote decided: \(statement.register) of generation \(statement.generation), "
                + "\(certificate.votes.count) signatures")
        let key = "\(Cluster.decisionPrefix)\(statement.register)/\(statement.generation)"
        context.emit(.clusterFact(key: key, value: certificate.encoded))
    }

    /// Registers the signers of the cluster's certificate that this node cannot verify itself. See
    /// docs/development/decisions/0007-votes-of-withdrawn-voters.md.
    mutating func registerFormerVoters(
        in entry: LedgerEntry, among members: [NodeID: Member], _ context: inout StepContext
    ) {
        guard founding.readyCAHash == nil, Cluster.isDecision(entry),
            let certificate = try? DecisionCertificate(decoding: entry.value),
            certificate.statement.value.isReady
        else { return }
        let isFromVoter = members[entry.owner]?.certificate.roles.contains(.voter) == true
        for signer in certificate.votes.map(\.voter) where members[signer] == nil && signer != node
        {
            guard
                isFromVoter || founding.isEndorsed(certificate)
                    || founding.policy?.mode == .designated(signer)
            else { continue }
            stepFounding(.voterSeen(signer), &context)
        }
    }

    /// Rereads the published decision certificates.
    mutating func readDecisions(in entries: [LedgerEntry], _ context: inout StepContext) {
        for entry in entries where Cluster.isDecision(entry) {
            context.emit(.entry(entry))
        }
    }

    /// Handles an entry of the `cluster` bucket.
    mutating func entryChanged(_ entry: LedgerEntry, _ context: inout StepContext) {
        if Cluster.isOrder(entry) {
            readOrder(entry, &context)
        } else if entry.key == Cluster.objectionKey {
            stepFounding(
                .objection(try? Objection(decoding: entry.value), from: entry.owner), &context)
        } else if entry.key == HistoryFact.key {
            historyChanged(of: entry.owner, to: entry.isTombstone ? nil : entry.value, &context)
        } else if Cluster.isDecision(entry) {
            // The record has this node's own decisions.
            guard !entry.isTombstone, entry.owner != node else { return }
            stepFounding(.certificate(entry.value), &context)
        } else {
            maintenance.entryChanged(key: entry.key)
            let value = entry.isTombstone ? nil : entry.value
            stepCoordinator(.fact(owner: entry.owner, key: entry.key, value: value), &context)
        }
    }
}

extension FoundingConfiguration {
    init(_ configuration: NodeParameters) {
        let isParticipating =
            configuration.clusterKind != .none && configuration.clusterRole != .none
            && configuration.clusterRole != .agent
        self.init(
            meshID: configuration.token.meshID, policy: configuration.token.policy,
            node: configuration.identity.node,
            isVoter: configuration.certificate.roles.contains(.voter),
            isDurable: configuration.isDurable, mayFound: isParticipating,
            hasLocalData: configuration.hasClusterData, hasLostVotes: configuration.hasLostVotes,
            root: configuration.token.root)
        mayBecomeVoter = isParticipating && configuration.token.grantsVoters
        isBystander = !configuration.settings.runsDatastore
        hasLocalPolicy = configuration.token.hasLocalPolicy
        mayWitness =
            hasLocalPolicy && !isParticipating && !isBystander && configuration.token.grantsVoters
        mustServe = configuration.clusterRole == .server
        holdsOrders = true
    }
}

extension FoundingSummary {
    /// Extracts the bootstrap state that the coordinator needs.
    package init(_ founding: Founding) {
        let (phase, reason) = founding.standing
        self.init(
            phase: Phase(rawValue: phase.rawValue) ?? .none, generation: founding.generation,
            owner: founding.owner, startDeadline: founding.startDeadline,
            caHash: founding.readyCAHash,
            facts: GenesisFacts(certified: founding.readyFacts),
            isOwner: founding.owner == founding.configuration.node, reason: reason)
        isChosen = founding.isChosen
        if let order = founding.appointment, order.node == founding.configuration.node {
            appointedSource =
                order.duty == .rebuild ? .backup : order.duty == .adopt ? .existing : .empty
        }
        if founding.policy != founding.configuration.policy {
            facts.servers = facts.servers ?? founding.policy?.servers
        }
    }
}
