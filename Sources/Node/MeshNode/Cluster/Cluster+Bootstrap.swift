import Bootstrap
import ClusterModel
import Ledger
import Membership
import MeshBase

/// Drives the election of the founder.
extension Cluster {
    /// Passes an input to the bootstrap state machine.
    ///
    /// - Returns: why an operator command was rejected.
    @discardableResult
    mutating func stepBootstrap(
        _ input: BootstrapInput, _ context: inout StepContext
    ) -> BootstrapCommandError? {
        var results: [BootstrapAction] = []
        let refusal = deferIfHeld(input) ? nil : loggedStep(input, into: &results, &context)
        for result in results { apply(result, &context) }
        context.revisions.bootstrap &+= 1
        return refusal
    }

    private mutating func apply(_ result: BootstrapAction, _ context: inout StepContext) {
        switch result {
        case .persist(let record):
            context.act(.persist(.bootstrapping(record)))
        case .send(let node, let message):
            context.emit(.frame(ControlFrame(kind: .bootstrapping, body: message), to: node))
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

    mutating func runBootstrapTimers(_ context: inout StepContext) {
        guard context.isDue(bootstrapping.deadline) else { return }
        stepBootstrap(.timeout, &context)
    }

    /// Summarizes the bootstrap state for the coordinator.
    ///
    /// - Returns: `nil` if the summary has not changed.
    mutating func updateSummary() -> BootstrapSummary? {
        let current = BootstrapSummary(bootstrapping)
        guard current != summary else { return nil }
        summary = current
        return current
    }

    func election(as certificate: MembershipCertificate) -> ElectionState {
        ElectionState(
            isOver: summary?.phase == .ready, isProven: bootstrapping.readyCAHash != nil,
            isCandidate: bootstrapping.isCandidate || bootstrapping.isWitness,
            isVoter: certificate.roles.contains(.voter))
    }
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
        context.publishFact(key, certificate.encoded)
    }

    /// Registers the signers of the cluster's certificate that this node cannot verify itself. See
    /// docs/development/decisions/0007-votes-of-withdrawn-voters.md.
    mutating func registerFormerVoters(
        in entry: LedgerEntry, among members: [NodeID: Member], _ context: inout StepContext
    ) {
        guard bootstrapping.readyCAHash == nil, Cluster.isDecision(entry),
            let certificate = try? DecisionCertificate(decoding: entry.value),
            certificate.statement.value.isReady
        else { return }
        let isFromVoter = members[entry.owner]?.certificate.roles.contains(.voter) == true
        for signer in certificate.votes.map(\.voter) where members[signer] == nil && signer != node
        {
            guard
                isFromVoter || bootstrapping.isEndorsed(certificate)
                    || bootstrapping.policy?.mode == .designated(signer)
            else { continue }
            stepBootstrap(.voterSeen(signer), &context)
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
            stepBootstrap(
                .objection(try? Objection(decoding: entry.value), from: entry.owner), &context)
        } else if entry.key == HistoryFact.key {
            historyChanged(of: entry.owner, to: entry.isTombstone ? nil : entry.value, &context)
        } else if Cluster.isDecision(entry) {
            // The record has this node's own decisions.
            guard !entry.isTombstone, entry.owner != node else { return }
            stepBootstrap(.certificate(entry.value), &context)
        } else {
            maintenance.entryChanged(key: entry.key)
            let value = entry.isTombstone ? nil : entry.value
            stepCoordinator(.fact(owner: entry.owner, key: entry.key, value: value), &context)
        }
    }
}

extension BootstrapConfiguration {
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

extension BootstrapSummary {
    /// Extracts the bootstrap state that the coordinator needs.
    package init(_ bootstrapping: BootstrapElection) {
        let (phase, reason) = bootstrapping.phaseAndReason
        self.init(
            phase: Phase(rawValue: phase.rawValue) ?? .none, generation: bootstrapping.generation,
            owner: bootstrapping.owner, startDeadline: bootstrapping.startDeadline,
            caHash: bootstrapping.readyCAHash,
            facts: BootstrapFacts(certified: bootstrapping.readyFacts),
            isOwner: bootstrapping.owner == bootstrapping.configuration.node, reason: reason)
        isChosen = bootstrapping.isChosen
        if let order = bootstrapping.appointment, order.node == bootstrapping.configuration.node {
            appointedSource =
                order.duty == .rebuild ? .backup : order.duty == .adopt ? .existing : .empty
        }
        if bootstrapping.policy != bootstrapping.configuration.policy {
            facts.servers = facts.servers ?? bootstrapping.policy?.servers
        }
    }
}
