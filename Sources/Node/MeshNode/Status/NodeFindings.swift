import AccessPolicy
import AdminLog
import ClusterModel
import MeshBase

/// The findings that follow from a node's own state. `doctor` adds those about the host.
package struct NodeFindings {
    let node: Node

    init(_ node: Node) { self.node = node }

    package var warnings: [String] { problems.map(\.message) }

    package var problems: [Diagnostic] {
        let isJoining = node.trust.rules.isJoining && node.trust.exclusion == nil
        // A revoked machine announces itself with an outdated secret, which looks like another mesh.
        // So does a member to a machine with an invitation, which has its own finding.
        let isInvited = node.trust.rules.isJoining || node.joins.hasResponse
        let isAlone = node.members.isEmpty && node.trust.rules.state.revoked.isEmpty && !isInvited
        return [
            node.trust.exclusion,
            isJoining ? node.joins.problem(at: node.context.now.boot) : nil,
            ownerConflict,
            node.access.problem,
            node.records.addressProblem(node.mesh),
            node.records.addressChangeProblem(node.mesh, at: node.context.now.boot),
            HostnameConflicts(node.machines).ownFinding(mayBeGone: mayBeGone) {
                node.records.rename($0, to: $0.name, node.cluster)
            },
            unmanagedDatastoreProblem,
            node.records.zoneProblem(among: node.members),
            isAlone
                ? node.reachability.differentMeshProblem(node.settings.hostname, node: node.id)
                : nil,
        ].compactMap(\.self)
    }

    /// The failure detector can list an idle member as alive for most of this time.
    private static let detectionTime: Duration = .seconds(45)

    /// Whether a member that peers report as alive may have failed before this node started.
    private func mayBeGone(_ member: NodeID) -> Bool {
        node.uptime(at: node.context.now.boot) < Self.detectionTime
            && node.peering.swim.lastHeard(from: member) == nil
    }

    /// No server lists a machine of an earlier generation, and nothing else would stop its datastore.
    /// A machine that has lost its ledger may be the only server.
    private var unmanagedDatastoreProblem: Diagnostic? {
        guard node.settings.clusterKind == .none, node.configuration.hasClusterData,
            node.members.isEmpty
                || node.cluster.bootstrapping.generation > 1
                    && node.cluster.bootstrapping.readyCAHash != nil
        else { return nil }
        return Diagnostic(
            .datastoreUnmanaged,
            remedy: Remedy(
                .configure(.cluster(node.cluster.datastoreOption(node.records)), on: .thisMachine))
        )
    }

    /// Adds the findings that require examining every machine.
    ///
    /// - Parameter hasTraffic: `false` for a hub that only relays, and so needs no access rule.
    package func add(to status: inout NodeStatus, hasTraffic: Bool = true) {
        let health = node.roster(at: status.takenAt)
        status.discardGuard = health.discardGuard
        let conflicts = HostnameConflicts(node.machines)
        status.cluster.findings = health.findings.map { finding in
            var named = finding
            named.remedy = withUniqueNames(conflicts.offeringReplacement(in: finding.remedy))
            return named
        }
        status.placement = health.placement
        if !health.voters.isEmpty { status.servers = (health.voters.count, health.responding) }
        if status.membershipProblem == nil {
            let pending = BootstrapAdvice(node).diagnostic(
                status.cluster, discardGuard: status.discardGuard,
                isDiscovering: node.uptime(at: status.takenAt) < Cluster.discoveryTimeout)
            status.bootstrap = pending.flatMap {
                [$0.lasting(timePending(status, health))].reported(status.discardGuard).first
            }
        } else if status.cluster.phase != .none {
            status.cluster.reason = "this machine is not a member of the mesh"
        }
        if status.cluster.phase == .none, node.ownStatus == .member {
            status.clusterEntry = BootstrapAdvice(node).entryRemedy
        }
        if status.policy == nil {
            status.replacementTokenCommand = node.configuration.token.creationCommand(nodes: 3)
        }
        status.contact = MeshContact(node, status)
        var all = status.problems + status.contact.findings + evidence(in: status, health)
        all += pendingFindings + sponsorFindings + historyFindings + capacityFindings
        all += accessProblems(hasTraffic: hasTraffic) + node.relayLimitFindings + node.trustAlarms
        all += rivalFindings + conflicts.newcomerFindings
        status.diagnostics = all.reported(status.discardGuard).map { finding in
            var named = finding
            let remedy = conflicts.offeringReplacement(in: finding.remedy)
            named.remedy = withUniqueNames(remedy).replacingActions { action in
                [action.retargeted { candidates(for: $0, status) }]
            }
            return named
        }
    }

    /// A policy file rejects a hostname that two members request, as after a reinstall, and the name
    /// that replaces such a hostname lasts only as long as the conflict.
    package func withUniqueNames(_ remedy: Remedy) -> Remedy {
        remedy.replacingActions { action in
            guard case .addToAccessPolicy(let machine, let list) = action, let member = machine.id,
                let requested = member == node.id
                    ? node.settings.hostname : node.members[member]?.record?.hostname,
                node.isHostnameShared(requested)
            else { return [action] }
            return [.addToAccessPolicy(Remedy.Machine(member, name: member.short), list: list)]
        }
    }

    /// An election can only begin once the last machine has arrived.
    private func timePending(_ status: NodeStatus, _ health: Roster) -> Duration {
        guard status.cluster.phase == .waiting,
            let arrival = node.residents.values.filter(\.isPresent).map(\.lastPresent).max()
        else { return health.timePending }
        return min(health.timePending, status.takenAt - arrival)
    }

    /// Replaces "a server" and "a voter" with the online machines that have that role.
    private func candidates(for target: Remedy.Target, _ status: NodeStatus) -> Remedy.Target {
        let holders: [NodeID]
        switch target {
        case .server: holders = node.cluster.coordinator.readyServers
        case .voter: holders = status.bootstrapping.votersSeen
        case .thisMachine, .oneOf, .admin, .described: return target
        }
        if holders.contains(node.id) { return .thisMachine }
        let online = holders.filter { node.members[$0]?.state == .alive }.map(status.machine)
        return online.isEmpty ? target : .oneOf(online.sorted { $0.name < $1.name })
    }

    /// A split brain has the alarm instead.
    private var rivalFindings: [Diagnostic] {
        guard let (own, rivals) = node.contestedClusters,
            !node.cluster.bootstrapping.view.hasSplitBrain
        else {
            return []
        }
        let advice = HistoryAdvice(node, own: own, rivals: rivals)
        return [Diagnostic(.otherHistory, advice.text, remedy: advice.remedy)]
    }

    private var pendingFindings: [Diagnostic] {
        let pending = node.trust.pendingNodes.map(\.id)
        guard !pending.isEmpty else { return [] }
        let (count, roles) = (pending.count, node.cluster.grantedRoles(node.records))
        let servers = pending.filter {
            roles[$0] == .server && node.adminLog.state.forgotten[$0] != nil
        }
        return servers.map {
            Diagnostic(
                .forgottenServer,
                "the forgotten server \($0.short) is running outside the mesh, where it may serve its previous cluster",
                remedy: Remedy(.manual("stop that machine and wipe its disk")).or(
                    .run(.admit($0), on: .admin), "if you need its data or the machine"))
        } + [
            Diagnostic(
                .peersPending,
                "\(count == 1 ? "1 node has" : "\(count) nodes have") tried to join with a token "
                    + "or invitation that is no longer valid")
        ]
    }

    private var sponsorFindings: [Diagnostic] {
        let log = node.trust.rules.state
        guard node.ownStatus == .member else { return [] }
        return log.usableInvitations(at: node.context.now.wall).compactMap { invitation in
            let sponsors = log.availableSponsors(of: invitation)
            guard
                !sponsors.contains(where: { $0 == node.id || node.members[$0]?.isPresent == true }),
                let sponsor = sponsors.first(where: { node.members[$0] != nil }) ?? sponsors.first
            else { return nil }
            // The sponsor's replacement may have its hostname, so the command gets the ID.
            return Diagnostic(
                .sponsorsOffline,
                "invitation \(invitation.terms.issuer.short) cannot admit machines, because none of its sponsors is online",
                remedy: Remedy(
                    .start([Remedy.Machine(sponsor, name: node.hostnames[sponsor] ?? sponsor.short)]
                    )
                )
                .or(
                    .run(.forget(Remedy.Machine(sponsor, name: "\(sponsor)")), on: .admin),
                    "if that machine is gone"))
        }
    }

    private func accessProblems(hasTraffic: Bool) -> [Diagnostic] {
        guard let evaluator = node.access.evaluator, evaluator.failure == nil else { return [] }
        let (policy, endpoint) = (evaluator.policy, node.machines.endpoint(of: node.id))
        let own = Remedy.Machine(node.id, name: node.hostnames[node.id] ?? node.settings.hostname)
        let lists =
            policy.rules.flatMap { [$0.from, $0.to] } + [
                policy.servers, policy.agents, policy.exits,
            ]
            + policy.networks.values.map(\.via)
        var result: [Diagnostic] = []
        let isListed = lists.contains(where: endpoint.matches)
        // A policy lists machines by their keys, and a reinstalled machine has new keys.
        let previous = node.members.filter {
            !$1.isPresent && $1.record?.hostname == node.settings.hostname
        }
        .keys.sorted()
        func replacing(_ former: NodeID?) -> Remedy {
            former.map { Remedy(replacing: $0, with: node.id, "this machine") } ?? Remedy()
        }
        if !isListed, hasTraffic {
            let former = previous.first {
                lists.contains(where: node.machines.endpoint(of: $0).matches)
            }
            result.append(
                Diagnostic(
                    .policyIsolates,
                    remedy: replacing(former).or(.addToAccessPolicy(own, list: "a group"))))
        } else if isListed, !policy.groups.values.contains(where: { $0.contains(node.id) }),
            let group = policy.groups.filter({ !$1.isDisjoint(with: previous) }).min(by: {
                $0.key < $1.key
            })
        {
            result.append(
                Diagnostic(
                    .policyOutdated,
                    remedy: replacing(previous.first(where: group.value.contains)).or(
                        .addToAccessPolicy(own, list: "the group \(group.key)"),
                        "if this machine was reinstalled")))
        }
        if node.settings.offersExit, !node.machines.mayBeExit(node.id) {
            result.append(
                Diagnostic(
                    .policyDeniesExit, remedy: Remedy(.addToAccessPolicy(own, list: "exits"))))
        }
        return result
    }
}

extension NodeStatus {
    /// Set for a machine that cannot know whether a cluster exists, because members reject it.
    var membershipProblem: Diagnostic? {
        bootstrapping.phase == .ready
            ? nil : problems.first { $0.has(.notJoined) || $0.has(.nodeRevoked) }
    }

    package var clusterDiagnostics: [Diagnostic] {
        cluster.findings + placement.findings
    }

    func machine(_ id: NodeID) -> Remedy.Machine { Remedy.Machine(id, name: names[id] ?? id.short) }
}
