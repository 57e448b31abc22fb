import Bootstrap
import ClusterModel
import Membership
import MeshBase

/// Determines what an operator can do about a bootstrap that has not finished, or has an alarm.
struct BootstrapAdvice {
    private let node: Node
    private let bootstrapping: BootstrapView
    private let names: [NodeID: String]

    /// A founder that is unresponsive for a shorter time may only be rebooting.
    private static let rebootLimit: Duration = .seconds(180)

    private var discardGuard: DiscardGuard = DiscardGuard()

    init(_ node: Node) {
        self.node = node
        bootstrapping = node.cluster.bootstrapping.view
        names = node.hostnames
    }

    /// Returns `nil` if the cluster exists, or if this machine runs no datastore.
    ///
    /// - Parameter isDiscovering: whether running machines may be unknown yet.
    func diagnostic(_ cluster: ClusterView, discardGuard: DiscardGuard, isDiscovering: Bool)
        -> Diagnostic?
    {
        guard bootstrapping.phase != .ready, cluster.phase != .none else { return nil }
        var advice = self
        advice.discardGuard = discardGuard
        let remedy = advice.remedy
        let cause = node.clusterEvidence.map { "the mesh already has a cluster (\($0.text))" }
        let reason = cluster.reason.isEmpty ? "" : ": \(cause ?? cluster.reason)"
        guard ![.refused, .fenced, .alarm].contains(cluster.phase) else {
            return Diagnostic(
                .clusterRefused, "this node will not bootstrap or join a cluster\(reason)",
                remedy: remedy)
        }
        let lacksMachines = remedy.steps.contains { step in
            switch step.action {
            case .start, .addMachines, .startOver: true
            default: false
            }
        }
        let level: Diagnostic.Level =
            if remedy.isWaiting {
                .starting
            } else if isDiscovering || lacksMachines && discardGuard.hasJustStarted {
                .waiting
            } else {
                .problem
            }
        return Diagnostic(
            .clusterPending, level,
            "this node has not joined a cluster yet (\(cluster.phase.rawValue))\(reason)",
            remedy: remedy)
    }

    var remedy: Remedy {
        guard let policy = node.cluster.bootstrapping.votingPolicy else { return Remedy(startOver) }
        if bootstrapping.hasSplitBrain { return splitBrainRemedy(policy) }
        if !bootstrapping.policyRivals.isEmpty {
            return Remedy(.alignBootstrapPolicy(bootstrapping.policyRivals.map(named)))
                .or(startOver, "if the alarm persists")
        }
        if bootstrapping.alarm != nil {
            return Remedy(
                .manual("start this node with an empty state directory, as a new machine"),
                "if you cannot correct that")
        }
        if let owner = bootstrapping.owner { return remedy(forFounder: owner, policy) }
        if let evidence = node.clusterEvidence { return remedy(after: evidence) }
        if case .designated(let founder) = policy.mode,
            policy.quorum == 1 || !isOnline(founder) || !mayServe(founder)
        {
            return remedy(forFounder: founder, policy)
        }
        // With a quorum of one, a machine that is only cut off could bootstrap a second cluster.
        guard bootstrapping.quorum == 1, online == [node.id], !isEligible(node.id) else {
            return electionRemedy(policy)
        }
        return Remedy(
            .manual("connect this machine to them first, because they may have a cluster"),
            "if the mesh has other machines"
        ).or(electionRemedy(policy))
    }

    /// How a machine that runs no datastore can enter the cluster.
    var entryRemedy: Remedy {
        let condition = "if this machine belongs in the cluster"
        return node.entryOption.map { Remedy(.configure($0, on: .thisMachine), condition) }
            ?? Remedy(.run(.clusterRejoin, on: .thisMachine), condition)
    }

    /// How to join a cluster that this node has evidence of, or to replace it.
    private func remedy(after evidence: ClusterEvidence) -> Remedy {
        let admit = Remedy.Action.run(.admit(node.id), on: .admin)
        let isLost = "if that cluster's servers are permanently lost"
        guard evidence != .rejection else {
            return Remedy(admit).or(.useToken(.newInvitation, on: .thisMachine))
                .or(replacement(isLost))
        }
        let start = Remedy(.start([Remedy.Machine(nil, name: "a machine of that cluster")]))
            .or(.run(.set(.additionalPeer), on: .thisMachine), "if one is running at another site")
        return start.or(node.hasAdminKey ? Remedy(admit, "if the token is closed") : Remedy())
            .or(replacement(isLost))
    }

    // MARK: - With a founder

    private func splitBrainRemedy(_ policy: BootstrapPolicy) -> Remedy {
        let condition = "once you have a backup of the data that you need"
        let (own, rivals) = node.knownClusters
        // Copies of one disk have the same ID, so no command could tell their clusters apart.
        let isCloned =
            node.cluster.bootstrapping.hasContradiction && rivals.allSatisfy(own.sharesBootstrap)
        if let owner = bootstrapping.owner, rivals.isEmpty || isCloned,
            node.cluster.bootstrapping.appointment == nil,
            policy.mode == .designated(owner)
        {
            return Remedy(.run(.clusterReset(evenIfReady: true), on: .admin), condition)
        }
        if rivals.contains(where: own.isIndistinguishable) { return replacement(condition) }
        let choices = HistoryAdvice(node, own: own, rivals: rivals).remedy
        guard own.caHash == nil else { return choices }
        return choices.or(
            replacement(choices.steps.isEmpty ? condition : "if that cluster's servers are lost"))
    }

    private func remedy(forFounder founder: NodeID, _ policy: BootstrapPolicy) -> Remedy {
        guard isOnline(founder) else {
            let name =
                names[founder] ?? "the founder \(founder.short)"
                + (node.configuration.token.soleFounder == founder
                    ? ", which created the token" : "")
            let start = Remedy(.start([Remedy.Machine(founder, name: name)]))
            let condition = "if it is permanently lost or was reinstalled"
            if policy.mode == .designated(founder) {
                return start.or(replacement(condition))
            }
            guard bootstrapping.timeSinceOwnerSeen ?? .zero > Self.rebootLimit else { return start }
            if bootstrapping.takeoverProblem == nil {
                return start.or(.run(.clusterTakeover, on: .voter), condition)
            }
            return start.or(replacement(condition))
        }
        guard node.cluster.bootstrapping.appointment == nil else { return wait(for: founder) }
        let changes = changesToVote([founder], policy)
        guard changes.steps.isEmpty else {
            // The machine that created the token may be the operator's laptop.
            guard let other = candidateFounders.first, other != founder else { return changes }
            return changes.or(
                reset(appointing: other), "if \(target([founder]).text) should not be a server")
        }
        guard bootstrapping.owner == nil || electors.count >= bootstrapping.quorum,
            !needsOfflineVoters(policy)
        else {
            return quorumRemedy(policy)
        }
        return wait(for: founder)
    }

    private func wait(for founder: NodeID) -> Remedy {
        let duty = node.cluster.bootstrapping.appointment?.duty
        let work = duty == .rebuild ? "rebuilding" : duty == .adopt ? "adopting" : "bootstrapping"
        return Remedy(
            .wait(
                BootstrapTiming().hold,
                because: "\(target([founder]).text) is \(work) the cluster"))
    }

    /// Appoints another founder, with a backup or without.
    private func replacement(_ condition: String) -> Remedy {
        let candidates = candidateFounders
        guard let first = candidates.first else {
            let isDue = discardGuard.mayReplaceCluster || discardGuard.hasConflict
            return isDue ? Remedy(startOver, condition) : Remedy()
        }
        return Remedy(rebuild, condition).or(reset(appointing: first), "if you have no backup")
    }

    private var rebuild: Remedy.Action {
        let candidates = candidateFounders
        let founders = candidates.contains(node.id) ? [node.id] : candidates
        return .run(.clusterRebuild(backup: nil), on: target(founders))
    }

    /// The appointment makes the machine on which the command runs a server.
    private var candidateFounders: [NodeID] {
        let willing = online.filter(mayServe)
        // A machine that has left the cluster refuses the command until it rejoins.
        let staying = willing.filter { !node.hasLeftCluster($0) }
        return [staying.filter(node.mayBeServer), staying].first { !$0.isEmpty } ?? willing
    }

    private func reset(appointing founder: NodeID) -> Remedy.Action {
        .run(
            .clusterReset(evenIfReady: bootstrapping.phase == .ready, founder: argument(founder)),
            on: target([founder]))
    }

    /// Whether the online machines could bootstrap a cluster after a reset without an appointment.
    var hasPossibleFounder: Bool {
        guard let policy = node.cluster.bootstrapping.policy else { return false }
        let servers = online.filter { mayServe($0) && node.mayBeServer($0) }
        if case .designated(let founder) = policy.mode, !servers.contains(founder) { return false }
        let known = node.cluster.bootstrapping.knownVoters
        let present = known.filter(isOnline)
        if present.count >= policy.quorum(knowing: known.count) {
            return present.contains(where: servers.contains)
        }
        // Other holders of the token become voters only while few voters are missing.
        return node.configuration.token.grantsVoters && !needsOfflineVoters(policy)
            && Set(present + servers).count >= policy.quorum && !servers.isEmpty
    }

    // MARK: - The election

    private func electionRemedy(_ policy: BootstrapPolicy) -> Remedy {
        let electors = electors
        let founders = online.filter { mayServe($0) && electors.contains($0) }
        guard !founders.isEmpty, electors.count >= bootstrapping.quorum else {
            return quorumRemedy(policy)
        }
        let allowed = founders.filter { node.access.founders?.contains($0) ?? true }
        if allowed.isEmpty, let first = founders.first {
            return Remedy(.addToAccessPolicy(named(first), list: "cluster.servers"))
        }
        let occupied = bootstrapping.voters.filter(\.hasLocalData).map(\.node)
        let initialize = Remedy.Action.run(
            .clusterInit, on: target(allowed.filter { !occupied.contains($0) }))
        if !occupied.isEmpty, !bootstrapping.isInitRequested {
            let list = occupied.map(named).names(joinedBy: "and")
            let move = Remedy(
                .manual(
                    "check the datastore data on \(list), move it elsewhere, and restart the node there"
                )
            ).or(
                .local(.adopt, on: target(occupied)),
                "if it is the server of a K3s that you want to keep")
            let remedy =
                Set(allowed).isSubset(of: occupied)
                ? move : move.or(initialize, "if you want a new cluster anyway")
            guard bootstrapping.reset != nil else { return remedy }
            let reason = "the nodes rename the previous cluster's data within a minute"
            return Remedy(.wait(BootstrapTiming().hold, because: reason)).or(remedy)
        }
        guard policy.foundsFromTokenAlone || bootstrapping.isInitRequested else {
            return Remedy(initialize)
        }
        if offlineVoters.count > policy.diskLosses { return quorumRemedy(policy) }
        return Remedy(
            .wait(BootstrapTiming().hold * 2, because: "the machines are electing the founder"))
    }

    private func quorumRemedy(_ policy: BootstrapPolicy) -> Remedy {
        let expected =
            bootstrapping.votersSeen + node.configuration.token.voterGrants.map(\.issuer)
            + node.members.filter { $1.facts.isVoterCandidate }.keys
        let offline = Set(expected).filter { !isOnline($0) }.sorted()
        var remedy = offline.isEmpty ? Remedy() : Remedy(.start(offline.map(named)))
        if needsOfflineVoters(policy) {
            return remedy.or(
                replacement("if they are permanently lost or were reinstalled"))
        }
        let electors = electors
        remedy = remedy.or(changesToVote(online, policy))
        let missing = bootstrapping.quorum - electors.count
        if missing > 0 { remedy = remedy.or(.addMachines(missing)) }
        if node.configuration.token.hasLocalPolicy {
            remedy = remedy.or(
                .manual(
                    "set p2p.minimum_nodes to \(max(1, electors.count)) on every machine, with no more servers than that in p2p.auto.ha, and restart the nodes"
                ))
        }
        // A backup does not open in a mesh with another token.
        if node.settings.clusterKind.isRestorable, !candidateFounders.isEmpty {
            remedy = remedy.or(rebuild, "if this machine replaces a lost cluster")
        }
        return remedy.or(startOver, "if you have no more machines")
    }

    /// The changes that would let these machines vote and be the founder.
    private func changesToVote(_ machines: [NodeID], _ policy: BootstrapPolicy) -> Remedy {
        let idle = machines.filter { role(of: $0) == .none }
        let agents = machines.filter { role(of: $0) == .agent }
        var remedy = Remedy()
        if !idle.isEmpty {
            let datastore = node.cluster.datastoreOption(node.records)
            remedy = remedy.or(
                .configure(.cluster(datastore), on: target(idle)),
                "if \(target(idle).text) belongs in the cluster"
            )
            .or(
                .configure(.automaticRole, on: target(idle)),
                "if the configuration has \"role: none\"")
        }
        if !agents.isEmpty {
            remedy = remedy.or(
                .configure(.automaticRole, on: target(agents)),
                "if agents may become servers, and until \(bootstrapping.quorum) machines can vote")
        }
        let electors = electors
        let barred = machines.filter { mayServe($0) && !electors.contains($0) }
        guard let first = barred.first else { return remedy }
        // Only the machine itself knows its token and its disk.
        guard barred.contains(node.id) else { return remedy.or(.run(.doctor, on: target([first]))) }
        guard node.configuration.isDurable else {
            return remedy.or(.manual("set --state-dir to a directory on a disk"))
        }
        return remedy.or(
            .useToken(policy.mode == .voters ? .voter(node.id) : .original, on: .thisMachine))
    }

    // MARK: - The machines

    private var startOver: Remedy.Action {
        let count = max(1, min(online.count(where: mayServe), 3))
        return .startOver(tokenCommand: node.configuration.token.creationCommand(nodes: count))
    }

    /// The machines that are online and could run a datastore, by name.
    private var online: [NodeID] {
        ([node.id] + node.residents.filter { $1.isPresent && !$1.facts.isEphemeral }.keys)
            .sorted { (names[$0] ?? "", $0) < (names[$1] ?? "", $1) }
    }

    /// The online machines that vote, or will when they are needed.
    private var electors: Set<NodeID> {
        let witnesses = mayUseWitnesses ? bootstrapping.witnesses : []
        return Set(online.filter { isEligible($0) || witnesses.contains($0) })
    }

    private var mayUseWitnesses: Bool {
        guard node.configuration.token.hasLocalPolicy,
            let policy = node.cluster.bootstrapping.policy
        else { return false }
        return online.count { isEligible($0) && role(of: $0) == .server } >= policy.serverQuorum
    }

    private func isEligible(_ id: NodeID) -> Bool {
        isVoter(id) || node.machines.facts(of: id).isVoterCandidate
    }

    private var offlineVoters: [NodeID] { bootstrapping.votersSeen.filter { !isOnline($0) } }

    /// Whether so many voters are offline that no other machine may take their place.
    private func needsOfflineVoters(_ policy: BootstrapPolicy) -> Bool {
        let known = node.cluster.bootstrapping.knownVoters
        let present = known.count(where: isOnline)
        return known.count - present > policy.diskLosses
            && present < policy.quorum(knowing: known.count)
    }

    private func isVoter(_ id: NodeID) -> Bool { bootstrapping.votersSeen.contains(id) }
    private func isOnline(_ id: NodeID) -> Bool {
        id == node.id || node.members[id]?.isPresent == true
    }
    private func mayServe(_ id: NodeID) -> Bool { [.auto, .server].contains(role(of: id)) }

    private func role(of id: NodeID) -> RolePreference {
        if id == node.id { return node.settings.runsDatastore ? node.settings.clusterRole : .none }
        let isUnknown = !node.machines.facts(of: id).areKnown
        return node.cluster.coordinator.siteFact(of: id)?.preference ?? (isUnknown ? .auto : .none)
    }

    private func named(_ id: NodeID) -> Remedy.Machine {
        Remedy.Machine(id, name: names[id] ?? id.short)
    }

    /// Commands reject a hostname that several members request, as after a reinstall.
    private func argument(_ id: NodeID) -> Remedy.Machine {
        let machine = named(id)
        return node.isHostnameShared(machine.name) ? Remedy.Machine(id, name: id.short) : machine
    }

    private func target(_ ids: [NodeID]) -> Remedy.Target {
        ids == [node.id] ? .thisMachine : .oneOf(ids.map(named))
    }
}
