import MeshBase

/// The remedies for cluster findings.
extension ClusterHealthState {
    func remedy(for finding: ClusterFinding, among findings: [ClusterFinding]) -> Remedy {
        guard finding.issue == .leaving, machines[node]?.isLeaving == true else {
            return remedy(for: finding)
        }
        return remedy(for: leaveBlocker(among: findings) ?? finding)
            .or(.subcommand("cluster rejoin"), "if you want to cancel the leave")
    }

    private func remedy(for finding: ClusterFinding) -> Remedy {
        if finding.isCausedByAuthentication {
            let line = "eval \"$(edgevpn-swift cluster env)\" && etcdctl --user root auth disable"
            return Remedy(.shell(line))
        }
        return safeRemedy(for: finding).or(lastResort(for: finding) ?? Remedy())
    }

    func named(_ id: NodeID) -> Remedy.Machine { Remedy.Machine(id, name: hostname(id)) }

    private func wait(because reason: String) -> Remedy {
        Remedy(.wait(ClusterTiming.bootLimit, because: reason))
    }

    private func safeRemedy(for finding: ClusterFinding) -> Remedy {
        let (machine, target) = (finding.subject, finding.target)
        return switch finding.issue {
        case .quorumLost where unreachableServers.isEmpty && !isMajorityUnreachable:
            failingServers == [node]
                ? Remedy(.manual("fix the datastore's failure on this machine"))
                : Remedy(.run(.doctor, on: .oneOf(failingServers.filter { $0 != node }.map(named))))
        case .quorumLost where unreachableServers.isEmpty:
            lastResort(for: finding) == nil
                ? wait(because: "the other servers may still be starting") : Remedy()
        case .quorumLost: Remedy(.start(unreachableServers.map(named)))
        case .quorumUnknown:
            Remedy(.manual("check this machine's network connection"))
                .or(.start(unreachableServers.map(named)), "if it works")
                .or(admissionRemedy)
        case .datastoreFull:
            wait(
                because:
                    "the servers compact and defragment etcd, and clear its alarm if that frees space"
            )
            .or(.manual("delete the data that you no longer need"), "if this persists")
            .or(
                .manual(
                    "raise etcd's quota-backend-bytes on every server, restart etcd, and run `etcdctl alarm disarm`"
                ), "if you need all of it")
        case .serverAbsent where isBeingRemoved(finding),
            .agentAbsent where isBeingRemoved(finding):
            wait(because: "the servers remove a forgotten machine automatically")
        case .serverAbsent: Remedy(.start([machine]))
        case .agentAbsent: Remedy(.start([machine]), "unless it is off on purpose")
        case .memberUnknown: Remedy(.start([machine]), "if that machine still exists")
        case .serverFails where finding.machine.map(isPaused) == true,
            .agentFails where finding.machine.map(isPaused) == true:
            Remedy(.subcommand("cluster resume", on: target), "if the maintenance is finished")
        case .serverFails where !finding.isOwn:
            Remedy(.run(.doctor, on: target), "unless it is starting")
        case .serverFails, .foundingFails:
            startRemedy
        case .starting, .maintenance:
            wait(because: "`edgevpn-swift wait-for cluster` returns when the datastore is ready")
        case .notListed: wait(because: "a server that was removed rejoins automatically")
        case .leaving: wait(because: "another server removes this machine as soon as one is ready")
        case .notConfigured:
            Remedy(.configure(.cluster(datastore), on: target))
                .or(
                    .configure(.automaticRole, on: target),
                    "if the configuration has \"role: none\"")
        case .serverStalled, .agentFails:
            finding.isOwn ? startRemedy : Remedy(.run(.doctor, on: target))
        case .serverListedAsAgent: Remedy(.restartDatastore([machine]))
        case .tokenNotLoaded: Remedy(.restartDatastore(serversRejectingToken.map(named)))
        case .memberRevoked:
            canRemove ? Remedy() : Remedy(.manual("restore the datastore's quorum first"))
        case .joinFails(let obstacle): remedy(for: obstacle, finding)
        case .revoked:
            Remedy(.manual("stop this node"))
                .or(Remedy.rejoinAsNewMachine("if this machine should be a member again"))
        case .leaseVotersLost: leaseRemedy
        case .votersLost: Remedy(.run(.clusterAppoint, on: .thisMachine))
        case .serversMissing(let present, let wanted, let promotion):
            remedy(for: promotion, missing: wanted - present)
        }
    }

    /// For an error of the datastore on this machine.
    private var startRemedy: Remedy {
        if DatastoreFault(message: detail) == .damagedRecord {
            return Remedy(
                .manual("put the file cluster/record back into the state directory"),
                "if you have a copy of it")
        }
        if DatastoreFault(message: detail) == .version {
            let text =
                "install the cluster's version of \(datastore) on this machine, because etcd cannot be downgraded or skip a minor version"
            return Remedy(.manual(text)).then(.run(.reload, on: .thisMachine))
        }
        let seconds = Int(retryDelay?.inSeconds ?? 0)
        let delay = seconds < 120 ? "\(seconds) s" : "\(seconds / 60) min"
        let retry = seconds < 10 ? "automatically" : "in \(delay)"
        return Remedy(
            .manual(
                "fix that error (the datastore's log has the details; the node retries \(retry))")
        ).then(.run(.reload, on: .thisMachine))
    }

    /// Members ignore a newcomer whose token is closed, but a revoked machine still accepts it and
    /// reports the servers as down.
    private var admissionRemedy: Remedy {
        guard isTokenClosable, !members.contains(where: { $0.node == node }),
            !agents.contains(where: { $0.node == node })
        else { return Remedy() }
        return Remedy(
            .subcommand("admit \(node)", on: .admin), "if they are running and the token is closed")
    }

    private var leaseRemedy: Remedy {
        let members = absentLeaseVoters.filter { machines[$0] != nil }
        let appointment = Remedy.Action.run(.clusterAppoint, on: .thisMachine)
        return members.isEmpty
            ? Remedy(appointment)
            : Remedy(.start(members.map(named))).or(appointment, "if that is impossible")
    }

    private func remedy(for obstacle: JoinObstacle, _ finding: ClusterFinding) -> Remedy {
        let target = finding.target
        let becomeAgent: Remedy.Action =
            machines[finding.machine ?? node]?.isListedAsAgent == false
            ? .addToAccessPolicy(finding.subject, list: "cluster.agents")
            : .configure(.automaticRole, on: target)
        return switch obstacle {
        case .none, .becomesServer, .paused: Remedy()
        case .noServer, .postponed: Remedy(.run(.doctor, on: .server))
        case .noPlace:
            Remedy(becomeAgent, "if \(target.text) may be an agent")
                .or(
                    .manual(
                        serverLimit > 1
                            ? "free a slot with `edgevpn-swift cluster leave` on a server"
                            : "bootstrap a new cluster with more servers, because this one's policy is fixed at one"
                    ))
        case .notNamed: Remedy(.useToken(.voter(finding.machine ?? node), on: target))
        case .deniedByPolicy:
            Remedy(.addToAccessPolicy(finding.subject, list: "cluster.servers or cluster.agents"))
                .or(.manual("start \(target.text) without --cluster"))
        case .addressInUse:
            Remedy(
                .manual("remove it with `edgevpn-swift cluster remove`"),
                "if the member that has the address is permanently lost")
        case .refused: Remedy(.manual("check the node's log on \(target.text)"))
        case .startFails: finding.isOwn ? startRemedy : Remedy(.run(.doctor, on: target))
        case .foreignDatastore where isAbandoned:
            Remedy(.configure(.cluster("none"), on: target), "if K3s is to run without the mesh")
                .or(.subcommand("cluster adopt", on: .server))
        case .foreignDatastore where isAdopted:
            // A second adoption would replace the running cluster.
            Remedy(
                .manual(
                    "fix the error that `edgevpn-swift doctor` shows on \(target.text); the node then joins by itself"
                ), "if it is part of the adopted K3s"
            )
            .or(
                .manual(
                    "stop that datastore, move its data elsewhere, and restart the node on \(target.text)"
                ))
        case .foreignDatastore:
            Remedy(
                .manual(
                    "stop that datastore, move its data elsewhere, and restart the node on "
                        + target.text)
            )
            .or(
                .subcommand("cluster adopt", on: target),
                "if it is the server of a K3s that you want to keep")
        case .alarm, .other: finding.isOwn ? alarmRemedy : Remedy(.run(.doctor, on: target))
        }
    }

    private func remedy(for promotion: AgentPromotion, missing: Int) -> Remedy {
        switch promotion {
        case .complete: return Remedy()
        case .joining: return wait(because: "a machine is joining as a server")
        case .promotionCandidate(let id):
            let agent = id == node ? "this agent" : "agent \(hostname(id))"
            return wait(because: "\(agent) will be promoted in a few minutes")
        case .postponed where !agents.isEmpty:
            return Remedy(.manual("an agent can be promoted once all servers are ready"))
        case .postponed, .nobody:
            let fixed = agents.map(\.node).filter { id in
                siteFacts[id]?.preference == .agent
                    && machines[id].map { $0.presence == .here && $0.mayServe } == true
            }
            var remedy = Remedy(.addMachines(missing))
            if !fixed.isEmpty {
                remedy = remedy.or(.configure(.automaticRole, on: .oneOf(fixed.map(named))))
            }
            let idle = machines.filter {
                $1.presence == .here && $1.role == nil && $1.mayServe
                    && siteFacts[$0].map { $0.preference == RolePreference.none } != false
            }.keys.sorted().map(named)
            guard !idle.isEmpty else { return remedy }
            let target = Remedy.Target.oneOf(idle)
            return remedy.or(
                .configure(.cluster(datastore), on: target),
                "if \(target.text) belongs in the cluster")
        }
    }

    /// The one place that advises removing a member or discarding data. It does neither while the
    /// member list may be outdated, or while a machine involved may still be starting.
    private func lastResort(for finding: ClusterFinding) -> Remedy? {
        let removal = Remedy.Action.run(
            .clusterRemove(finding.memberName ?? finding.name), on: .server)
        let ifLost = "if it is permanently lost"
        switch finding.issue {
        case .quorumLost, .quorumUnknown: return rebuild ?? quorumRecovery
        case .agentFails where finding.isOwn && othersHaveQuorum && !voters.isEmpty:
            return DatastoreFault(message: detail) == .credentials
                ? rejoin(.thisMachine) : ownRepair
        case .joinFails(.noServer), .agentFails:
            return finding.isOwn && voters.isEmpty ? rebuild : nil
        case .agentAbsent where areAgentsSelfReported:
            return Remedy(forgetting(finding), "\(ifLost) or has been removed")
                .or(.run(.doctor, on: .server), "\(ifLost) and you have no admin key")
        case .serverAbsent, .agentAbsent:
            if isBeingRemoved(finding) { return Remedy(removal, "if the problem persists") }
            guard canRemove, finding.machine.map(mayBeBooting) == false else { return nil }
            return Remedy(forgetting(finding), ifLost)
                .or(removal, "\(ifLost) and you have no admin key")
        case .memberUnknown: return canRemove && !hasJustStarted ? Remedy(removal, ifLost) : nil
        case .memberRevoked: return canRemove ? Remedy(removal) : nil
        case .serverFails, .notListed: return finding.isOwn ? ownRepair : nil
        case .serverListedAsAgent:
            return canRemove && !hasJustStarted ? rejoin(finding.target) : nil
        case .starting, .leaving, .serverStalled, .joinFails, .foundingFails, .revoked,
            .leaseVotersLost, .votersLost, .datastoreFull,
            .serversMissing, .maintenance, .notConfigured, .tokenNotLoaded:
            return nil
        }
    }

    /// `forget` rejects a hostname that two machines request. The second is shown with a suffix.
    private func forgetting(_ finding: ClusterFinding) -> Remedy.Action {
        let isShared = machines.values.contains { $0.name.hasPrefix("\(finding.name)-") }
        let name = isShared ? finding.machine?.short ?? finding.name : finding.name
        return .run(.forget(Remedy.Machine(finding.machine, name: name)), on: .admin)
    }

    private var canRemove: Bool { isMemberListReliable && hasQuorum }

    /// A second `forget` would fail, because the machine that ran the first no longer lists it.
    private func isBeingRemoved(_ finding: ClusterFinding) -> Bool {
        canRemove && finding.machine.map(forgotten.contains) == true
    }

    private func mayBeBooting(_ node: NodeID) -> Bool { machines[node]?.mayBeBooting ?? false }

    private func rejoin(_ target: Remedy.Target) -> Remedy {
        Remedy(.run(.clusterRejoin, on: target), "if the problem persists")
    }

    /// The way out when no machine that is online has the cluster's data.
    private var rebuild: Remedy? {
        let online = machines.filter { $1.presence == .here }
        guard !hasJustStarted, !online.values.contains(where: { $0.role == .server }),
            !unreachableServers.contains(where: mayBeBooting)
        else { return nil }
        let condition = "if every server is permanently lost"
        let (configured, willing) = configuredMachines
        // The appointment makes the machine on which the command runs a server.
        let allowed = willing.filter { online[$0]?.mayServe == true }
        let able = (allowed.isEmpty ? willing : allowed).map(named)
        guard let founder = able.first else {
            guard let first = configured.first.map(named) else {
                let text =
                    "add a machine that can be a server, and run `edgevpn-swift doctor` there to rebuild the cluster"
                return Remedy(.manual(text), condition)
            }
            return Remedy(.addMachines(1), condition)
                .or(.configure(.automaticRole, on: .machine(first)))
        }
        // The command rejects a shared hostname, which the other machine has with ID digits appended.
        let isShared = machines.values.contains { $0.name.hasPrefix(founder.name + "-") }
        let argument = founder.id.map { isShared ? Remedy.Machine($0, name: $0.short) : founder }
        let empty = Remedy.Action.run(
            .clusterReset(evenIfReady: true, founder: argument), on: .machine(founder))
        guard isRestorable else { return Remedy(empty, condition) }
        let target: Remedy.Target = able.contains(named(node)) ? .thisMachine : .oneOf(able)
        return Remedy(.run(.clusterRebuild(backup: nil), on: target), condition)
            .or(empty, "if you have no backup")
    }

    private var quorumRecovery: Remedy? {
        // A revoked or forgotten server is no longer in the mesh, but still counts as a voter.
        let unknown = voters.filter { $0.node == nil }.map { Remedy.Machine(nil, name: $0.name) }
        let lost = unreachableServers.map(named) + unknown
        let mayAppear = hasJustStarted && unknown.contains { !isRevoked(memberName: $0.name) }
        guard isMemberListReliable, isMajorityUnreachable, !lost.isEmpty,
            !unreachableServers.contains(where: mayBeBooting), !mayAppear
        else { return nil }
        let condition =
            "if \(lost.names(joinedBy: "and")) \(lost.count == 1 ? "is" : "are") permanently lost"
        let remaining = voters.compactMap(\.node).filter { machines[$0]?.presence == .here }
        guard !remaining.isEmpty else { return Remedy(.run(.doctor, on: .server)) }
        guard isRestorable else {
            return Remedy(
                .manual("follow the datastore's manual to recover from one server"), condition)
        }
        return Remedy(
            .run(.clusterRestore(without: lost), on: .oneOf(remaining.map(named))), condition)
    }

    /// The ways out when damaged data has cost the quorum, the one that loses the least first.
    /// Only the operator sees every server's error.
    private func damageRepair(others: [Remedy.Machine]) -> Remedy {
        let fromIntactServer = Remedy(
            .run(.clusterRestore(without: []), on: .oneOf(others)),
            "if half or more of the servers have damaged data, but the server that you choose does not"
        )
        guard answering == 0 else { return fromIntactServer }
        return fromIntactServer.or(
            .run(.clusterRestoreSnapshot(nil), on: .thisMachine), "if every server has damaged data"
        )
    }

    private var ownRepair: Remedy {
        let fault = DatastoreFault(message: detail)
        // A rejoin would remove this server, which could then not join again.
        guard fault != .version, fault != .host, fault != .paused else { return Remedy() }
        if fault == .damagedRecord {
            guard othersHaveQuorum else {
                let text =
                    "stop the node, rename the directory cluster in its state directory, start the node, and run `edgevpn-swift doctor` to rebuild the cluster"
                return voters.map(\.node) == [node] ? Remedy(.manual(text)) : Remedy()
            }
            return Remedy(.run(.clusterRejoin, on: .thisMachine))
        }
        if othersHaveQuorum {
            return isCrashLooping || isOutageLong ? rejoin(.thisMachine) : Remedy()
        }
        guard isRestorable, unreachableServers.isEmpty else { return Remedy() }
        if voters.map(\.node) == [node] {
            if isCrashLooping {
                return Remedy(
                    .run(.clusterRestoreSnapshot(nil), on: .thisMachine), "if the data is damaged")
            }
            // A member that was added by hand counts for the quorum before it has ever started.
            guard isOutageLong else { return Remedy() }
            return Remedy(
                .run(.clusterRestore(without: []), on: .thisMachine),
                "if etcd waits for a member that never started")
        }
        let others = voters.compactMap(\.node).filter { $0 != node }.map(named)
        guard !others.isEmpty else { return Remedy() }
        if fault == .damagedData { return damageRepair(others: others) }
        guard isCrashLooping, isOutageLong, isMemberListReliable else { return Remedy() }
        return Remedy(
            .run(.clusterRestore(without: []), on: .oneOf(others)),
            "if only this machine's data is damaged")
    }
}

extension ClusterFinding {
    var subject: Remedy.Machine { Remedy.Machine(machine, name: name) }
    var target: Remedy.Target { isOwn ? .thisMachine : .machine(subject) }

    var isCausedByAuthentication: Bool {
        issue == .serverFails && isOwn && DatastoreFault(message: detail) == .authentication
    }
}
