import MeshBase

/// A cluster health issue to report to the operator. Code inspects ``issue``; the text is derived
/// from it.
package struct ClusterFinding: Hashable, Sendable {
    package enum Issue: Hashable, Sendable {
        /// The responsive servers are not a majority of the voters.
        case quorumLost(answering: Int, voters: Int)
        /// The servers that this machine cannot reach may have a quorum without it.
        case quorumUnknown(answering: Int, voters: Int)
        /// Datastores are stopped for a restore, an upgrade or a token rotation.
        case maintenance(isOutage: Bool)
        /// The datastore lists a machine whose node runs without `--cluster`.
        case notConfigured
        /// Running servers reject the token that a new server would get.
        case tokenNotLoaded
        case datastoreFull
        /// A server's node is unreachable.
        case serverAbsent(MachinePresence)
        /// A server's node is reachable, but its datastore is not working.
        case serverFails
        /// The datastore on this machine has not responded since it started.
        case starting
        /// The datastore does not list this server as a voting member.
        case notListed
        /// This machine is being removed from the datastore.
        case leaving
        /// A server was admitted but never started or caught up.
        case serverStalled
        /// The node reports that it is a server, but the datastore lists it as an agent.
        case serverListedAsAgent
        /// A datastore member matches no node in the mesh.
        case memberUnknown
        /// The node was revoked, but the datastore still lists it.
        case memberRevoked
        case agentAbsent(MachinePresence)
        case agentFails
        /// The node is unable to join the datastore.
        case joinFails(JoinObstacle)
        /// This machine is the founder, and its datastore fails to start.
        case foundingFails
        /// This machine was revoked.
        case revoked
        /// The responsive lease voters are not a majority.
        case leaseVotersLost(answering: Int, voters: Int)
        /// No voter of the bootstrap is still a member.
        case votersLost
        /// The cluster has fewer servers than its target.
        case serversMissing(present: Int, wanted: Int, AgentPromotion)
    }

    package var issue: Issue
    /// The affected node; `nil` for cluster-wide issues and for members outside the mesh.
    package var machine: NodeID?
    /// The display name: the hostname, or else the datastore name.
    package var name: String
    /// The datastore name, if `cluster remove` needs it.
    package var memberName: String?
    /// Whether the finding is about the local machine.
    package var isOwn: Bool
    /// The local datastore's last error; empty for other machines, unless they are paused.
    package var detail: String = ""
    package var remedy: Remedy = Remedy()
}

extension ClusterFinding {
    package var level: Diagnostic.Level {
        switch issue {
        case .maintenance(let isOutage): isOutage ? .outage : .note
        case .quorumLost, .quorumUnknown, .revoked, .foundingFails, .starting, .notListed, .leaving,
            .datastoreFull:
            .outage
        case .serverFails, .agentFails, .joinFails: isOwn ? .outage : .problem
        case .serverAbsent, .serverStalled, .serverListedAsAgent, .memberUnknown, .memberRevoked,
            .notConfigured, .leaseVotersLost, .votersLost:
            .problem
        case .agentAbsent, .serversMissing, .tokenNotLoaded: .note
        }
    }
}

// MARK: - Evaluation

extension ClusterHealthState {
    /// The findings, most severe first. The result and its order are deterministic.
    package var findings: [ClusterFinding] {
        var result: [ClusterFinding] = []
        if revoked.contains(node) { result.append(makeFinding(node, .revoked)) }
        if isFounderStartFailing { result.append(makeFinding(node, .foundingFails)) }
        if founding == .ready, !isAbandoned {
            result +=
                quorumFindings + members.flatMap(memberFindings) + agentFindings + dutyFindings
            if agentPromotion != .complete {
                result.append(
                    ClusterFinding(
                        issue: .serversMissing(
                            present: members.count, wanted: serverLimit, agentPromotion),
                        machine: promotionCandidate, name: promotionCandidate.map(hostname) ?? "",
                        isOwn: promotionCandidate == node))
            }
            if isFull {
                result.append(ClusterFinding(issue: .datastoreFull, name: "", isOwn: false))
            }
            if !serversRejectingToken.isEmpty {
                result.append(ClusterFinding(issue: .tokenNotLoaded, name: "", isOwn: false))
            }
        }
        result += joinFindings
        if machines[node]?.isLeaving == true {
            var leaving = makeFinding(node, .leaving)
            if let blocker = leaveBlocker(among: result) {
                leaving.detail = blocker.leaveBlockerText
            }
            result.append(leaving)
        }
        // This machine is not ready even if no member list mentions it.
        if condition != .working, !result.contains(where: { $0.level == .outage }) {
            result.append(makeFinding(node, failure(of: node, as: machines[node]?.role)))
        }
        if result.contains(where: \.isCausedByAuthentication) {
            // The setting applies to all servers, which only appear to be down.
            result.removeAll { finding in
                if case .quorumLost = finding.issue { return !isMajorityUnreachable }
                return finding.issue == .serverFails && !finding.isOwn
            }
        }
        result = summarizingMaintenance(result)
        result = result.map { finding in
            var advised = finding
            advised.remedy = remedy(for: finding, among: result)
            return advised
        }
        return result.enumerated().sorted { left, right in
            let (a, b) = (left.element, right.element)
            return a.level != b.level ? a.level > b.level : left.offset < right.offset
        }.map(\.element)
    }

    /// Whether every server has gone back to the K3s from before the adoption. The member list is
    /// then that of a cluster which no longer exists.
    var isAbandoned: Bool {
        isAdopted && !voters.isEmpty
            && voters.allSatisfy {
                $0.node.flatMap { machines[$0] }?.standing?.obstacle == .foreignDatastore
            }
    }

    private var quorumFindings: [ClusterFinding] {
        guard !hasQuorum, isMajorityUnreachable || condition != .starting else { return [] }
        let unseen = voters.count {
            [.silent, .unheard].contains($0.node.flatMap { machines[$0] }?.presence)
        }
        let issue: ClusterFinding.Issue =
            unseen * 2 > voters.count
            ? .quorumUnknown(answering: responding, voters: voters.count)
            : .quorumLost(answering: responding, voters: voters.count)
        return [ClusterFinding(issue: issue, name: "", isOwn: false)]
    }

    /// The duties whose machines are gone although the datastore works. Only servers report them,
    /// because other machines learn of new lease voters late.
    private var dutyFindings: [ClusterFinding] {
        guard machines[node]?.role == .server, condition == .working, hasQuorum else { return [] }
        var issues: [ClusterFinding.Issue] =
            isCertificateVerifiable || hasJustStarted ? [] : [.votersLost]
        // A voter that is in neither the mesh nor a fully identified datastore is not booting.
        let mayAppear =
            hasJustStarted
            && (members.contains { $0.node == nil }
                || absentLeaseVoters.contains { machines[$0] != nil })
        let answering = leaseVoters.count - absentLeaseVoters.count
        if !leaseVoters.isEmpty, !mayAppear, answering * 2 <= leaseVoters.count {
            issues.append(.leaseVotersLost(answering: answering, voters: leaseVoters.count))
        }
        return issues.map { ClusterFinding(issue: $0, name: "", isOwn: false) }
    }

    var absentLeaseVoters: [NodeID] { leaseVoters.filter { machines[$0]?.presence != .here } }

    /// Replaces the failures that maintenance causes on purpose with one finding.
    private func summarizingMaintenance(_ findings: [ClusterFinding]) -> [ClusterFinding] {
        guard let maintainer, machines[maintainer]?.presence == .here else { return findings }
        func isExpected(_ finding: ClusterFinding) -> Bool {
            if finding.isCausedByAuthentication { return false }
            if case .quorumLost = finding.issue { return !isMajorityUnreachable }
            return [.serverFails, .agentFails, .notListed, .joinFails(.noServer)].contains(
                finding.issue)
        }
        guard let level = findings.filter(isExpected).map(\.level).max() else { return findings }
        let summary = ClusterFinding(
            issue: .maintenance(isOutage: level == .outage), name: hostname(maintainer),
            isOwn: false, detail: detail)
        return [summary] + findings.filter { !isExpected($0) }
    }

    private func memberFindings(_ member: Member) -> [ClusterFinding] {
        guard let id = member.node, let machine = machines[id] else {
            return [stranger(member.name, node: member.node)]
        }
        var finding = makeFinding(id, .serverAbsent(machine.presence))
        finding.memberName = member.name.isEmpty ? nil : member.name
        if machine.presence != .here { return [finding] }
        if member.isStalled, machine.standing?.obstacle != .startFails {
            finding.issue = .serverStalled
            return [finding]
        }
        // No datastore works without a quorum, so do not report the reachable servers.
        guard machine.role == .server, !machine.isReady, !machine.isLeaving,
            hasQuorum || !isMajorityUnreachable
        else {
            return []
        }
        finding.issue = failure(of: id, as: .server)
        return [finding]
    }

    /// What to report about a machine whose datastore is not ready.
    private func failure(of id: NodeID, as role: DatastoreRole?) -> ClusterFinding.Issue {
        if siteFacts[id]?.preference == RolePreference.none { return .notConfigured }
        return switch id == node ? condition : .failing {
        case .starting: .starting
        case .unlisted: .notListed
        case .leaving: .leaving
        case .working, .failing: role == .agent ? .agentFails : .serverFails
        }
    }

    private var agentFindings: [ClusterFinding] {
        let servers = Set(members.compactMap(\.node))
        return agents.compactMap { agent in
            guard let machine = machines[agent.node] else {
                return stranger(agent.name, node: agent.node)
            }
            guard !servers.contains(agent.node) else { return nil }
            var finding = makeFinding(agent.node, .agentAbsent(machine.presence))
            finding.memberName = agent.name
            if machine.presence != .here { return finding }
            if machine.role == .server, machine.isReady {
                finding.issue = .serverListedAsAgent
                return finding
            }
            guard machine.role == .agent, !machine.isReady, !machine.isLeaving, hasQuorum,
                machine.standing?.obstacle != .becomesServer
            else { return nil }
            finding.issue = failure(of: agent.node, as: .agent)
            return finding
        }
    }

    /// Findings for machines that have not joined and have published an obstacle.
    private var joinFindings: [ClusterFinding] {
        let inside = Set(members.compactMap(\.node) + agents.map(\.node))
        let started = Set(voters.compactMap(\.node) + agents.map(\.node))
        return machines.keys.sorted().compactMap { id in
            guard let machine = machines[id], machine.presence == .here,
                let obstacle = machine.standing?.obstacle
            else { return nil }
            // A published obstacle may be from before a boot. This machine's own is current.
            let isCurrent = id == node || !machine.mayBeBooting
            // Joined machines are evaluated from the member list and their role facts.
            let isReported =
                switch obstacle {
                case .none, .becomesServer, .paused: false
                case .alarm, .foreignDatastore: isCurrent
                case .startFails: isCurrent && !started.contains(id)
                case .noServer, .postponed: !machine.mayBeBooting && !inside.contains(id)
                case .noPlace, .notNamed, .deniedByPolicy, .addressInUse, .refused, .other:
                    isCurrent && !inside.contains(id)
                }
            return isReported ? makeFinding(id, .joinFails(obstacle)) : nil
        }
    }

    func isRevoked(memberName: String) -> Bool {
        revoked.contains { $0.matchesDigits(memberName: memberName) }
    }

    private func stranger(_ listedName: String, node: NodeID?) -> ClusterFinding {
        // The name may come from a server of an earlier release.
        let memberName = MemberName.sanitized(listedName)
        let isRevoked = node.map(revoked.contains) ?? self.isRevoked(memberName: memberName)
        let host = MemberName(memberName)?.hostname ?? memberName
        return ClusterFinding(
            issue: isRevoked ? .memberRevoked : .memberUnknown, machine: node, name: host,
            memberName: memberName.isEmpty ? nil : memberName, isOwn: false)
    }

    private func makeFinding(_ id: NodeID, _ issue: ClusterFinding.Issue) -> ClusterFinding {
        ClusterFinding(
            issue: issue, machine: id, name: hostname(id), isOwn: id == node,
            detail: id == node ? detail : isPaused(id) ? DatastoreFault.pauseText : "")
    }

    func isPaused(_ id: NodeID) -> Bool {
        machines[id].map { $0.presence == .here && $0.standing?.obstacle == .paused } ?? false
    }

    private var promotionCandidate: NodeID? {
        if case .promotionCandidate(let id) = agentPromotion { id } else { nil }
    }

    func hostname(_ id: NodeID) -> String { machines[id]?.name ?? id.short }
}
