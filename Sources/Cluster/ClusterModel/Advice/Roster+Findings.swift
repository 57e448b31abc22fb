import MeshBase

/// Determines what is wrong with the cluster, and with which machines.
extension Roster {
    /// The findings, most severe first. The result and its order are deterministic.
    package var findings: [Diagnostic] {
        var result: [Diagnostic] = []
        if revoked.contains(node) { result.append(finding(.revokedFromCluster, about: node)) }
        if isFounderStartFailing {
            let text =
                "\(hostname(node)) cannot bootstrap the cluster: its datastore failed to start"
            result.append(finding(.bootstrapFailing, about: node, text, startRemedy))
        }
        if bootstrapping == .ready, !isAbandoned {
            result += quorumFindings + members.flatMap(memberFindings) + agentFindings
            result = ChangePlan(self).completing(result + appointmentFindings + capacityFindings)
        }
        result += joinFindings
        let isLeaving = machines[node]?.isLeaving == true
        // This machine is not ready even if no member list mentions it.
        if condition != .working, !isLeaving, !result.contains(where: { $0.level == .outage }) {
            result.append(failure(of: node, as: machines[node]?.role))
        }
        if needsAuthentication,
            result.contains(where: { $0.has(.serverFailing) && $0.machine?.id == node })
        {
            // The setting applies to all servers, which only appear to be down.
            result.removeAll {
                $0.has(.quorumLost) && !isMajorityUnreachable
                    || $0.has(.serverFailing) && $0.machine?.id != node
            }
        }
        result = summarizingMaintenance(result)
        if isLeaving { result.append(departure(blockedBy: leaveBlocker(among: result))) }
        return result.reported(discardGuard).enumerated().sorted { left, right in
            let (a, b) = (left.element, right.element)
            return a.level != b.level ? a.level > b.level : left.offset < right.offset
        }.map(\.element)
    }

    /// Whether every server has gone back to the K3s from before the adoption. The member list is
    /// then that of a cluster which no longer exists.
    var isAbandoned: Bool {
        isAdopted && !voters.isEmpty
            && voters.allSatisfy {
                $0.node.flatMap { machines[$0] }?.joinStatus?.obstacle == .foreignDatastore
            }
    }

    // MARK: - The whole cluster

    private var quorumFindings: [Diagnostic] {
        guard !hasQuorum, isMajorityUnreachable || condition != .starting else { return [] }
        let unseen = voters.count {
            [.silent, .unheard].contains($0.node.flatMap { machines[$0] }?.presence)
        }
        let count = "\(responding) of \(voters.count) servers are responding"
        let mayBeCutOff = Majority(unseen, of: voters.count).isMet
        let text =
            mayBeCutOff
            ? "this machine cannot reach a majority of the servers: \(count), so the others are "
                + "down or this machine is cut off"
            : "the datastore has no quorum: \(count), \(workingVoters.required) required"
        return [Diagnostic(.quorumLost, text, remedy: quorumRemedy(mayBeCutOff: mayBeCutOff))]
    }

    /// The duties whose machines are gone although the datastore works. Only servers report them,
    /// because other machines learn of new lease voters late.
    private var appointmentFindings: [Diagnostic] {
        guard machines[node]?.role == .server, condition == .working, hasQuorum else { return [] }
        var result = isCertificateVerifiable || hasJustStarted ? [] : [Diagnostic(.votersLost)]
        // A voter is not booting if it was seen to stop, or is in neither the mesh nor a fully
        // identified datastore.
        let mayAppear =
            hasJustStarted
            && (members.contains { $0.node == nil }
                || absentLeaseVoters.contains { machines[$0]?.presence == .unheard })
        let quorum = leaseQuorum()
        if !leaseVoters.isEmpty, !quorum.isMet {
            let text =
                "`lock` and `elect` do not work: \(quorum.count) of \(leaseVoters.count) lease voters "
                + "are responding, \(quorum.required) required"
            let waiting = Remedy(waitingBecause: "the other lease voters may still be booting")
            result.append(
                mayAppear
                    ? Diagnostic(.leaseVotersLost, .starting, text, remedy: waiting)
                    : Diagnostic(.leaseVotersLost, text, remedy: leaseRemedy))
        }
        return result
    }

    var absentLeaseVoters: [NodeID] { leaseVoters.filter { machines[$0]?.presence != .here } }

    private var capacityFindings: [Diagnostic] {
        var result: [Diagnostic] = []
        let promotion = agentPromotion
        if promotion != .complete {
            var missing = Diagnostic(
                .serversMissing, "the cluster has only \(members.count) of \(serverLimit) servers",
                remedy: remedy(for: promotion, missing: serverLimit - members.count))
            if case .promotionCandidate(let id) = promotion { missing.machine = named(id) }
            result.append(missing)
        }
        if let etcdAlarm { result.append(etcdAlarm.finding) }
        if isFull { result.append(Diagnostic(.datastoreFull)) }
        if !serversRejectingToken.isEmpty {
            let restart = Remedy(.restartDatastore(serversRejectingToken.map(named)))
            result.append(Diagnostic(.serverTokenNotLoaded, remedy: restart))
        }
        return result
    }

    /// A datastore that maintenance has stopped on purpose has not failed.
    private func summarizingMaintenance(_ findings: [Diagnostic]) -> [Diagnostic] {
        guard let maintainer, machines[maintainer]?.presence == .here else { return findings }
        func isExpected(_ finding: Diagnostic) -> Bool {
            let id = finding.machine?.id
            return switch finding.declaration {
            case .quorumLost: !isMajorityUnreachable
            case .serverFailing: id != node || !needsAuthentication
            case .joinStuck: id.flatMap { machines[$0] }?.joinStatus?.obstacle == .noServer
            default: finding.has(.agentFailing) || finding.has(.notAMember)
            }
        }
        guard let level = findings.filter(isExpected).map(\.level).max() else { return findings }
        let name = hostname(maintainer)
        let summary = Diagnostic(
            .maintenance, level == .outage ? .outage : .note,
            "datastores are restarting for a restore, an upgrade or a token rotation on \(name)",
            cause: detail, about: Remedy.Machine(nil, name: name))
        return [summary] + findings.filter { !isExpected($0) }
    }

    // MARK: - Single machines

    func memberFindings(_ member: Member) -> [Diagnostic] {
        guard let id = member.node, let machine = machines[id] else {
            return [nonMember(member.name, node: member.node)]
        }
        guard machine.presence == .here else {
            let text = "server \(machine.name) \(machine.presence.words)"
            let remedy = absenceRemedy(id, memberName: member.name, isAgent: false)
            return [finding(.serverDown, about: id, text, remedy)]
        }
        if member.isStalled, machine.joinStatus?.obstacle != .startFails {
            let text = "\(machine.name) was admitted as a server but has not started"
            return [finding(.serverNotStarted, about: id, text, startRemedy(on: id))]
        }
        // No datastore works without a quorum, so do not report the reachable servers.
        guard machine.role == .server, !machine.isReady, !machine.isLeaving,
            hasQuorum || !isMajorityUnreachable
        else { return [] }
        return [failure(of: id, as: .server)]
    }

    private var agentFindings: [Diagnostic] {
        let servers = Set(members.compactMap(\.node))
        return agents.compactMap { agent -> Diagnostic? in
            let id = agent.node
            guard let machine = machines[id] else { return nonMember(agent.name, node: id) }
            guard !servers.contains(id) else { return nil }
            guard machine.presence == .here else {
                let remedy = absenceRemedy(id, memberName: agent.name, isAgent: true)
                return finding(
                    .agentDown, about: id, "agent \(machine.name) \(machine.presence.words)", remedy
                )
            }
            if machine.role == .server, machine.isReady {
                return finding(
                    .serverListedAsAgent, about: id,
                    "\(machine.name) reports that it is a server, but the datastore lists it as an agent",
                    listingRemedy(id))
            }
            guard machine.role == .agent, !machine.isReady, !machine.isLeaving, hasQuorum,
                machine.joinStatus?.obstacle != .becomesServer
            else { return nil }
            return failure(of: id, as: .agent)
        }
    }

    /// What to report about a machine whose datastore is not ready.
    private func failure(of id: NodeID, as role: DatastoreRole?) -> Diagnostic {
        let (target, isOwn) = (target(id), id == node)
        if siteFacts[id]?.preference == RolePreference.none {
            return finding(
                .datastoreNotConfigured, about: id,
                "\(target.text) is in the cluster, but its node runs without a datastore",
                Remedy(.configure(.cluster(datastore), on: target)).or(
                    .configure(.automaticRole, on: target),
                    "if the configuration has \"role: none\""))
        }
        switch isOwn ? condition : .failing {
        case .starting: return finding(.datastoreStarting, about: id)
        case .unlisted:
            return finding(.notAMember, about: id, nil, FindingCode.notAMember.remedy.or(ownRepair))
        case .leaving: return finding(.leaving, about: id)
        case .working, .failing: break
        }
        if role == .agent {
            let agent = isOwn ? "this agent" : "agent \(hostname(id))"
            return finding(
                .agentFailing, about: id, "\(agent) cannot reach the datastore", agentRemedy(id))
        }
        let text =
            isOwn && needsAuthentication
            ? "etcd rejects the node's requests, because its user authentication is enabled"
            : "the datastore on \(isOwn ? "" : "server ")\(target.text) is not responding"
        return finding(.serverFailing, about: id, text, serverRemedy(id))
    }

    /// Findings for machines that have not joined and have published an obstacle.
    private var joinFindings: [Diagnostic] {
        let inside = Set(members.compactMap(\.node) + agents.map(\.node))
        let started = Set(voters.compactMap(\.node) + agents.map(\.node))
        return machines.keys.sorted().compactMap { id -> Diagnostic? in
            guard let machine = machines[id], machine.presence == .here,
                let obstacle = machine.joinStatus?.obstacle
            else { return nil }
            // A published obstacle may be from before a boot. This machine's own is current.
            let isCurrent = id == node || !machine.mayBeBooting
            // Joined machines are evaluated from the member list and their role facts.
            let isReported =
                switch obstacle {
                case .none, .becomesServer, .paused, .dataDiffers: false
                case .alarm, .foreignDatastore: isCurrent
                case .startFails: isCurrent && !started.contains(id)
                case .noServer, .postponed: !machine.mayBeBooting && !inside.contains(id)
                case .noPlace, .notNamed, .deniedByPolicy, .addressInUse, .refused, .other:
                    isCurrent && !inside.contains(id)
                }
            guard isReported else { return nil }
            let code: FindingCode =
                obstacle == .alarm
                ? .alarm : obstacle == .foreignDatastore ? .foreignDatastore : .joinStuck
            var result = finding(
                code, about: id, "\(target(id).text) \(obstacle.words)", remedy(for: obstacle, id))
            if id == node, obstacle == .alarm, let alarm {
                result.summary = alarm
                result.cause = ""
            }
            return result
        }
    }

    private func departure(blockedBy blocker: Diagnostic?) -> Diagnostic {
        var leaving = finding(.leaving, about: node, nil, blocker?.remedy)
        if let blocker { leaving.cause = blocker.leaveBlockerText }
        leaving.remedy = leaving.remedy.or(.local(.cancelLeave), "if you want to cancel the leave")
        return leaving
    }

    private func nonMember(_ listedName: String, node: NodeID?) -> Diagnostic {
        // The name is from the datastore, where any admin can set it.
        let name = MemberName.sanitized(listedName)
        let machine = Remedy.Machine(node, name: MemberName(name)?.hostname ?? name)
        let subject = machine.name.isEmpty ? nil : machine
        guard node.map(revoked.contains) ?? isRevoked(memberName: name) else {
            let listed = name.isEmpty ? "a member without a name" : name
            let start = Remedy(.start([machine]), "if that machine still exists")
            return Diagnostic(
                .memberUnknown, "the datastore lists \(listed), which is not in this mesh",
                about: subject,
                remedy: canRemove && !hasJustStarted
                    ? start.or(removal(name), "if it is permanently lost") : start)
        }
        return Diagnostic(
            .memberRevoked, "\(machine.name) was revoked, but the datastore still lists it",
            about: subject,
            remedy: Remedy(
                canRemove ? removal(name) : .manual("restore the datastore's quorum first")))
    }

    private func finding(
        _ code: FindingCode, about id: NodeID, _ text: String? = nil, _ remedy: Remedy? = nil
    ) -> Diagnostic {
        Diagnostic(
            code, code.levels[id == node ? 0 : code.levels.count - 1], text,
            cause: id == node ? detail : isPaused(id) ? "an operator paused the datastore" : "",
            about: named(id), remedy: remedy)
    }

    func isRevoked(memberName: String) -> Bool {
        revoked.contains { $0.matchesDigits(memberName: memberName) }
    }

    func isPaused(_ id: NodeID) -> Bool {
        machines[id].map { $0.presence == .here && $0.joinStatus?.obstacle == .paused } ?? false
    }

    var needsAuthentication: Bool { fault == .authentication }

    package func hostname(_ id: NodeID) -> String { machines[id]?.name ?? id.short }

    func hostname(of member: Member) -> String { member.node.map(hostname) ?? member.name }

    func named(_ id: NodeID) -> Remedy.Machine { Remedy.Machine(id, name: hostname(id)) }

    func target(_ id: NodeID) -> Remedy.Target { id == node ? .thisMachine : .machine(named(id)) }
}

extension Diagnostic {
    var isAboutQuorum: Bool { has(.quorumLost) || has(.maintenance) }

    /// Explains why this finding prevents a leave.
    var leaveBlockerText: String {
        isAboutQuorum
            ? "the removal needs a quorum, but \(text)"
            : "the remaining servers would have no quorum, because \(text)"
    }
}

extension MachinePresence {
    fileprivate var words: String {
        switch self {
        case .here: "is online"
        case .stopped: "is down: its node was stopped"
        case .silent: "is down or unreachable: it stopped responding"
        case .unheard: "is down or unreachable: it has not been seen since this node started"
        }
    }
}

extension JoinObstacle {
    /// The text that follows a machine's name.
    var words: String {
        switch self {
        case .none: "has joined the datastore"
        case .noServer: "cannot join the datastore: no ready server is responding"
        case .noPlace: "is waiting for a server slot: all slots are in use"
        case .postponed: "cannot join the datastore: the servers keep postponing its request"
        case .notNamed: "cannot become a server: it was not made a voter with the admin key"
        case .deniedByPolicy: "cannot join the datastore: the access policy does not allow it"
        case .addressInUse: "cannot join the datastore: another member has its address"
        case .refused: "cannot join the datastore: the servers rejected its request"
        case .startFails: "cannot join the datastore: its local datastore process failed to start"
        case .foreignDatastore: "has a datastore that this mesh did not bootstrap"
        case .becomesServer: "is joining as a server"
        case .paused: "has a paused datastore"
        case .dataDiffers: "has damaged data"
        case .alarm: "has raised an alarm about the cluster"
        case .other: "cannot join the datastore"
        }
    }
}
