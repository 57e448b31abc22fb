import MeshBase

/// The remedies for cluster findings.
extension Roster {
    /// What this machine knows about the servers that advice might give up.
    package var discardGuard: DiscardGuard {
        var result = DiscardGuard()
        result.hasJustStarted = hasJustStarted
        result.isServerBooting = unreachableServers.contains(where: mayBeBooting)
        result.isMemberListDoubtful =
            !isMemberListReliable
            || hasJustStarted
                && voters.contains { $0.node == nil && !isRevoked(memberName: $0.name) }
        result.hasConflict =
            bootstrapping == .alarm || machines[node]?.joinStatus?.obstacle == .alarm
        result.isOnlyServer = voters.map(\.node) == [node]
        return result
    }

    func quorumRemedy(mayBeCutOff: Bool) -> Remedy {
        let (absent, recovery) = (unreachableServers.map(named), rebuild ?? quorumRecovery)
        let first: Remedy =
            if mayBeCutOff {
                Remedy(.manual("check this machine's network connection"))
                    .or(.start(absent), "if it works").or(admissionRemedy)
            } else if !absent.isEmpty {
                Remedy(.start(absent))
            } else if isMajorityUnreachable {
                recovery == nil
                    ? Remedy(waitingBecause: "the other servers may still be starting") : Remedy()
            } else if failingServers == [node] {
                Remedy(.manual("fix the datastore's failure on this machine"))
            } else {
                Remedy(.run(.doctor, on: .oneOf(failingServers.filter { $0 != node }.map(named))))
            }
        return first.or(recovery ?? Remedy())
    }

    /// For a machine whose node does not respond.
    func absenceRemedy(_ id: NodeID, memberName: String, isAgent: Bool) -> Remedy {
        let removal = removal(memberName.isEmpty ? hostname(id) : memberName)
        let ifLost = "if it is permanently lost"
        // A second `forget` would fail, because the machine that ran the first no longer lists it.
        let isBeingRemoved = canRemove && forgotten.contains(id)
        let first =
            isBeingRemoved
            ? Remedy(waitingBecause: "the servers remove a forgotten machine automatically")
            : Remedy(.start([named(id)]), isAgent ? "unless it is off on purpose" : nil)
        if isAgent, areAgentsSelfReported {
            return first.or(forgetting(id), "\(ifLost) or has been removed")
                .or(.run(.doctor, on: .server), "\(ifLost) and you have no admin key")
        }
        if isBeingRemoved { return first.or(removal, "if the problem persists") }
        // A removal needs the quorum, which the same failure may have taken.
        guard canRemove, !mayBeBooting(id), machines[id]?.hasJustFailed != true else {
            return first
        }
        return first.or(forgetting(id), ifLost).or(removal, "\(ifLost) and you have no admin key")
    }

    func serverRemedy(_ id: NodeID) -> Remedy {
        guard id == node else {
            return resumption(id) ?? Remedy(.run(.doctor, on: target(id)), "unless it is starting")
        }
        guard needsAuthentication else { return (resumption(id) ?? startRemedy).or(ownRepair) }
        return Remedy(
            .shell("eval \"$(edgevpn-swift cluster env)\" && etcdctl --user root auth disable"))
    }

    func agentRemedy(_ id: NodeID) -> Remedy {
        let first = resumption(id) ?? startRemedy(on: id)
        guard id == node else { return first }
        guard !voters.isEmpty else { return first.or(rebuild ?? Remedy()) }
        guard othersHaveQuorum else { return first }
        return first.or(
            fault == .credentials ? rejoin(.thisMachine) : ownRepair)
    }

    /// For a server that the datastore lists as an agent.
    func listingRemedy(_ id: NodeID) -> Remedy {
        let restart = Remedy(.restartDatastore([named(id)]))
        return canRemove && !hasJustStarted ? restart.or(rejoin(target(id))) : restart
    }

    private func resumption(_ id: NodeID) -> Remedy? {
        isPaused(id)
            ? Remedy(.local(.resume, on: target(id)), "if the maintenance is finished") : nil
    }

    func startRemedy(on id: NodeID) -> Remedy {
        id == node ? startRemedy : Remedy(.run(.doctor, on: target(id)))
    }

    /// For an error of the datastore on this machine.
    var startRemedy: Remedy {
        if fault == .damagedRecord {
            return Remedy(
                .manual("put the file cluster/record back into the state directory"),
                "if you have a copy of it")
        }
        if fault == .version {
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
        return Remedy(.run(.admit(node), on: .admin), "if they are running and the token is closed")
    }

    var leaseRemedy: Remedy {
        let members = absentLeaseVoters.filter { machines[$0] != nil }
        let appointment = Remedy.Action.run(.clusterAppoint, on: .thisMachine)
        return members.isEmpty
            ? Remedy(appointment)
            : Remedy(.start(members.map(named))).or(appointment, "if that is impossible")
    }

    func remedy(for obstacle: JoinObstacle, _ id: NodeID) -> Remedy {
        let target = target(id)
        let becomeAgent: Remedy.Action =
            machines[id]?.isListedAsAgent == false
            ? .addToAccessPolicy(named(id), list: "cluster.agents")
            : .configure(.automaticRole, on: target)
        return switch obstacle {
        case .none, .becomesServer, .paused, .dataDiffers: Remedy()
        case .noServer where id == node && voters.isEmpty:
            Remedy(.run(.doctor, on: .server)).or(rebuild ?? Remedy())
        case .noServer where isReadyServer:
            Remedy(.manual("check the connection with `edgevpn-swift ping \(hostname(id))`"))
        case .postponed where isReadyServer: Remedy(.run(.doctor, on: target))
        case .noServer, .postponed: Remedy(.run(.doctor, on: .server))
        case .noPlace where isScaling && members.count < serverLimit:
            Remedy(waitingBecause: "the cluster is scaling, and has a free slot")
        case .noPlace:
            Remedy(becomeAgent, "if \(target.text) may be an agent")
                .or(slotRemedy)
        case .notNamed: Remedy(.useToken(.voter(id), on: target))
        case .deniedByPolicy:
            Remedy(.addToAccessPolicy(named(id), list: "cluster.servers or cluster.agents"))
                .or(.manual("start \(target.text) without --cluster"))
        case .addressInUse:
            Remedy(
                .run(.clusterRemove("NAME"), on: .described("a server")),
                "if the member that has the address is permanently lost")
        case .refused: Remedy(.manual("check the node's log on \(target.text)"))
        case .startFails: startRemedy(on: id)
        case .foreignDatastore where isAbandoned:
            Remedy(.configure(.cluster("none"), on: target), "if K3s is to run without the mesh")
                .or(.local(.adopt, on: .server))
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
                .local(.adopt, on: target),
                "if it is the server of a K3s that you want to keep")
        case .alarm, .other: id == node ? alarmRemedy : Remedy(.run(.doctor, on: target))
        }
    }

    func remedy(for promotion: AgentPromotion, missing: Int) -> Remedy {
        switch promotion {
        case .complete: return Remedy()
        case .joining: return Remedy(waitingBecause: "a machine is joining as a server")
        case .promotionCandidate(let id):
            let agent = id == node ? "this agent" : "agent \(hostname(id))"
            return Remedy(waitingBecause: "\(agent) will be promoted in a few minutes")
        case .postponed where !agents.isEmpty || !serversIgnoringTarget.isEmpty:
            if let obstacle = obstacle(to: .promote), case .unconfirmed = obstacle {
                return obstacle.remedy
            }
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

    func removal(_ memberName: String) -> Remedy.Action {
        .run(.clusterRemove(memberName), on: .server)
    }

    /// `forget` rejects a hostname that two machines request. The second is shown with a suffix.
    private func forgetting(_ id: NodeID) -> Remedy.Action {
        let name = hostname(id)
        let isShared = machines.values.contains { $0.name.hasPrefix("\(name)-") }
        return .run(.forget(Remedy.Machine(id, name: isShared ? id.short : name)), on: .admin)
    }

    var canRemove: Bool { isMemberListReliable && hasQuorum }

    private var isReadyServer: Bool { machines[node]?.role == .server && condition == .working }

    private func mayBeBooting(_ node: NodeID) -> Bool { machines[node]?.mayBeBooting ?? false }

    private func rejoin(_ target: Remedy.Target) -> Remedy {
        Remedy(.run(.clusterRejoin, on: target), "if the problem persists")
    }

    /// The way out when no machine that is online has the cluster's data.
    private var rebuild: Remedy? {
        let online = machines.filter { $1.presence == .here }
        guard discardGuard.mayReplaceCluster, !online.values.contains(where: { $0.role == .server })
        else { return nil }
        let condition = "if every server is permanently lost"
        let (configured, willing) = configuredMachines
        // The appointment makes the machine on which the command runs a server.
        let allowed = willing.filter { online[$0]?.mayServe == true }
        let able = (allowed.isEmpty ? willing : allowed).map(named)
        guard let founder = able.first else {
            let departed = online.keys.sorted().filter { siteFacts[$0]?.hasLeftCluster == true }
            if configured.isEmpty, !departed.isEmpty {
                return Remedy(.addMachines(1), condition).or(
                    .run(.clusterRejoin, on: .oneOf(departed.map(named))),
                    "to rebuild there; interrupt the command when it waits for a server")
            }
            guard let first = configured.first.map(named) else {
                let text =
                    "add a machine that can be a server, and run `edgevpn-swift doctor` there to rebuild the cluster"
                let addition = Remedy(.manual(text), condition)
                return entryOption.map { addition.or(.configure($0, on: .thisMachine)) } ?? addition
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
        let absent = unreachableServers.map(named) + unknown
        let empty = voters.filter(isEmpty).compactMap(\.node)
        let lost = absent + empty.map(named)
        let remaining = voters.compactMap(\.node).filter {
            machines[$0]?.presence == .here && !empty.contains($0)
        }
        guard discardGuard.mayDropServers, !Majority(remaining.count, of: voters.count).isMet,
            !lost.isEmpty
        else { return nil }
        let condition =
            absent.isEmpty
            ? "if the data on \(lost.names(joinedBy: "and")) is gone"
            : "if \(absent.names(joinedBy: "and")) \(absent.count == 1 ? "is" : "are") permanently lost"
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

    var ownRepair: Remedy {
        // A rejoin would remove this server, which could then not join again.
        guard fault != .version, fault != .host, !isPaused(node) else { return Remedy() }
        if fault == .damagedRecord {
            guard othersHaveQuorum else {
                let text =
                    "stop the node, rename the directory cluster in its state directory, start the node, and run `edgevpn-swift doctor` to rebuild the cluster"
                return voters.map(\.node) == [node] ? Remedy(.manual(text)) : Remedy()
            }
            return Remedy(.run(.clusterRejoin, on: .thisMachine))
        }
        if othersHaveQuorum {
            let isDue = isCrashLooping || isOutageLong || fault == .differentData
            return isDue && obstacle(to: .rejoin) == nil ? rejoin(.thisMachine) : Remedy()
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
