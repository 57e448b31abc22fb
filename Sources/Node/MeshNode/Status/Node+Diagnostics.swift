import AccessPolicy
import AdminLog
import ClusterModel
import MeshBase

/// The findings that follow from the node's own state. `doctor` adds those about the host.
extension Node {
    package var warnings: [String] { problems.map(\.message) }

    package var problems: [Diagnostic] {
        let isJoining = trust.rules.isJoining && trust.exclusion == nil
        // A revoked machine announces itself with an outdated secret, which looks like another mesh.
        // So does a member to a machine with an invitation, which has its own finding.
        let isInvited = trust.rules.isJoining || joins.hasResponse
        let isAlone = members.isEmpty && trust.rules.state.revoked.isEmpty && !isInvited
        return [
            trust.exclusion,
            isJoining ? joins.problem(at: context.now.boot) : nil,
            ownerConflict,
            access.problem,
            records.addressProblem(mesh),
            records.addressChangeProblem(mesh, at: context.now.boot),
            HostnameConflicts(machines).ownFinding(mayBeGone: mayBeGone) {
                records.rename($0, to: $0.name, cluster)
            },
            unmanagedDatastoreProblem,
            records.zoneProblem(among: members),
            isAlone ? reachability.differentMeshProblem(settings.hostname, node: id) : nil,
        ].compactMap(\.self)
    }

    /// The failure detector can list an idle member as alive for most of this time.
    private static let detectionTime: Duration = .seconds(45)

    /// Whether a member that peers report as alive may have failed before this node started.
    private func mayBeGone(_ member: NodeID) -> Bool {
        uptime(at: context.now.boot) < Self.detectionTime
            && peering.swim.lastHeard(from: member) == nil
    }

    /// No server lists a machine of an earlier generation, and nothing else would stop its datastore.
    /// A machine that has lost its ledger may be the only server.
    private var unmanagedDatastoreProblem: Diagnostic? {
        guard settings.clusterKind == .none, configuration.hasClusterData,
            members.isEmpty
                || cluster.bootstrapping.generation > 1 && cluster.bootstrapping.readyCAHash != nil
        else { return nil }
        return Diagnostic(
            .datastoreUnmanaged,
            remedy: Remedy(.configure(.cluster(cluster.datastoreOption(records)), on: .thisMachine))
        )
    }

    /// Adds the findings that require examining every machine.
    ///
    /// - Parameter hasTraffic: `false` for a hub that only relays, and so needs no access rule.
    package func addFindings(to status: inout NodeStatus, hasTraffic: Bool = true) {
        let health = roster(at: status.takenAt)
        status.discardGuard = health.discardGuard
        let conflicts = HostnameConflicts(machines)
        status.cluster.findings = health.findings.map { finding in
            var named = finding
            named.remedy = withUniqueNames(conflicts.offeringReplacement(in: finding.remedy))
            return named
        }
        status.placement = health.placement
        if !health.voters.isEmpty { status.servers = (health.voters.count, health.responding) }
        if status.membershipProblem == nil {
            let pending = BootstrapAdvice(self).diagnostic(
                status.cluster, discardGuard: status.discardGuard,
                isDiscovering: uptime(at: status.takenAt) < Cluster.discoveryTimeout)
            status.bootstrap = pending.flatMap {
                [$0.lasting(timePending(status, health))].reported(status.discardGuard).first
            }
        } else if status.cluster.phase != .none {
            status.cluster.reason = "this machine is not a member of the mesh"
        }
        if status.cluster.phase == .none, ownStatus == .member {
            status.clusterEntry = BootstrapAdvice(self).entryRemedy
        }
        if status.policy == nil {
            status.replacementTokenCommand = configuration.token.creationCommand(nodes: 3)
        }
        status.contact = MeshContact(self, status)
        var all = status.problems + status.contact.findings + evidence(in: status, health)
        all += pendingFindings + sponsorFindings + historyFindings + capacityFindings
        all += accessProblems(hasTraffic: hasTraffic) + relayLimitFindings + trustAlarms
        all += rivalFindings + conflicts.newcomerFindings
        status.diagnostics = all.reported(status.discardGuard).map { finding in
            var named = finding
            let remedy = conflicts.offeringReplacement(in: finding.remedy)
            named.remedy = withUniqueNames(remedy).replacingActions { action in
                [action.retargeted { machines(for: $0, status) }]
            }
            return named
        }
    }

    /// A policy file rejects a hostname that two members request, as after a reinstall, and the name
    /// that replaces such a hostname lasts only as long as the conflict.
    package func withUniqueNames(_ remedy: Remedy) -> Remedy {
        remedy.replacingActions { action in
            guard case .addToAccessPolicy(let machine, let list) = action, let node = machine.id,
                let requested = node == id ? settings.hostname : members[node]?.record?.hostname,
                isHostnameShared(requested)
            else { return [action] }
            return [.addToAccessPolicy(Remedy.Machine(node, name: node.short), list: list)]
        }
    }

    package func uptime(at now: BootInstant) -> Duration { now - restricted.startedAt }

    /// An election can only begin once the last machine has arrived.
    private func timePending(_ status: NodeStatus, _ health: Roster) -> Duration {
        guard status.cluster.phase == .waiting,
            let arrival = residents.values.filter(\.isPresent).map(\.lastPresent).max()
        else { return health.timePending }
        return min(health.timePending, status.takenAt - arrival)
    }

    /// Replaces "a server" and "a voter" with the online machines that have that role.
    private func machines(for target: Remedy.Target, _ status: NodeStatus) -> Remedy.Target {
        let candidates: [NodeID]
        switch target {
        case .server: candidates = cluster.coordinator.readyServers
        case .voter: candidates = status.bootstrapping.votersSeen
        case .thisMachine, .oneOf, .admin, .described: return target
        }
        if candidates.contains(id) { return .thisMachine }
        let online = candidates.filter { members[$0]?.state == .alive }.map(status.machine)
        return online.isEmpty ? target : .oneOf(online.sorted { $0.name < $1.name })
    }

    package func roster(at now: BootInstant) -> Roster {
        var health = cluster.roster(at: now, machines, reachability.paths)
        health.datastore = cluster.datastoreOption(records)
        health.isTokenClosable = hasAdminKey
        if !settings.isEphemeral { health.entryOption = entryOption }
        health.leaseVoters = cluster.leases.voters
        health.isCertificateVerifiable = isCertificateVerifiable
        if health.machines[id]?.joinStatus?.obstacle == .alarm {
            health.alarmRemedy = BootstrapAdvice(self).remedy
        }
        return health
    }

    /// The option to set so that this machine runs a datastore; `nil` if it already runs one.
    var entryOption: Remedy.Option? {
        guard !settings.runsDatastore else { return nil }
        return settings.clusterKind == .none
            ? .cluster(cluster.datastoreOption(records)) : .automaticRole
    }

    /// Whether more than one machine requests this hostname.
    package func isHostnameShared(_ name: String) -> Bool {
        let requested = members.values.compactMap(\.record?.hostname) + [settings.hostname]
        return requested.count { $0.lowercased() == name.lowercased() } > 1
    }

    var hasAdminKey: Bool { !configuration.token.isDerived && !configuration.token.hasLocalPolicy }

    /// A split brain has the alarm instead.
    private var rivalFindings: [Diagnostic] {
        guard let (own, rivals) = contestedClusters, !cluster.bootstrapping.view.hasSplitBrain
        else {
            return []
        }
        let advice = HistoryAdvice(self, own: own, rivals: rivals)
        return [Diagnostic(.otherHistory, advice.text, remedy: advice.remedy)]
    }

    private var pendingFindings: [Diagnostic] {
        let pending = trust.pendingNodes.map(\.id)
        guard !pending.isEmpty else { return [] }
        let (count, roles) = (pending.count, cluster.grantedRoles(records))
        let servers = pending.filter { roles[$0] == .server && adminLog.state.forgotten[$0] != nil }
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
        let log = trust.rules.state
        guard ownStatus == .member else { return [] }
        return log.usableInvitations(at: context.now.wall).compactMap { invitation in
            let sponsors = log.availableSponsors(of: invitation)
            guard !sponsors.contains(where: { $0 == id || members[$0]?.isPresent == true }),
                let sponsor = sponsors.first(where: { members[$0] != nil }) ?? sponsors.first
            else { return nil }
            // The sponsor's replacement may have its hostname, so the command gets the ID.
            return Diagnostic(
                .sponsorsOffline,
                "invitation \(invitation.terms.issuer.short) cannot admit machines, because none of its sponsors is online",
                remedy: Remedy(
                    .start([Remedy.Machine(sponsor, name: hostnames[sponsor] ?? sponsor.short)])
                )
                .or(
                    .run(.forget(Remedy.Machine(sponsor, name: "\(sponsor)")), on: .admin),
                    "if that machine is gone"))
        }
    }

    private func accessProblems(hasTraffic: Bool) -> [Diagnostic] {
        guard let evaluator = access.evaluator, evaluator.failure == nil else { return [] }
        let (policy, endpoint) = (evaluator.policy, machines.endpoint(of: id))
        let own = Remedy.Machine(id, name: hostnames[id] ?? settings.hostname)
        let lists =
            policy.rules.flatMap { [$0.from, $0.to] } + [
                policy.servers, policy.agents, policy.exits,
            ]
            + policy.networks.values.map(\.via)
        var result: [Diagnostic] = []
        let isListed = lists.contains(where: endpoint.matches)
        // A policy lists machines by their keys, and a reinstalled machine has new keys.
        let previous = members.filter { !$1.isPresent && $1.record?.hostname == settings.hostname }
            .keys.sorted()
        func replacing(_ former: NodeID?) -> Remedy {
            former.map { Remedy(replacing: $0, with: id, "this machine") } ?? Remedy()
        }
        if !isListed, hasTraffic {
            let former = previous.first { lists.contains(where: machines.endpoint(of: $0).matches) }
            result.append(
                Diagnostic(
                    .policyIsolates,
                    remedy: replacing(former).or(.addToAccessPolicy(own, list: "a group"))))
        } else if isListed, !policy.groups.values.contains(where: { $0.contains(id) }),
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
        if settings.offersExit, !machines.mayBeExit(id) {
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
