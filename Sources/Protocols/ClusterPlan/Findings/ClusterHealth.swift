import MeshBase

/// A cluster health issue to report to the operator. Code inspects ``issue``; the text is derived
/// from it.
package struct ClusterFinding: Hashable, Sendable {
    package enum Issue: Hashable, Sendable {
        /// The responsive servers are not a majority of the voters.
        case quorumLost(answering: Int, voters: Int)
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
    /// The local datastore's last error; empty for other machines.
    package var detail: String = ""
    /// The hostnames of the unreachable servers when the quorum is lost.
    package var unreachableServers: [String] = []
    /// Whether a cluster that lacks servers has any agent.
    var hasAgents: Bool = false
    /// The destructive step that the remedy may suggest, if the evidence justifies one.
    package var lastResort: DestructiveStep?
}

extension ClusterFinding {
    package var level: Finding.Level {
        switch issue {
        case .quorumLost, .revoked, .foundingFails, .starting, .notListed, .leaving: .outage
        case .serverFails, .agentFails, .joinFails: isOwn ? .outage : .problem
        case .serverAbsent, .serverStalled, .serverListedAsAgent, .memberUnknown, .memberRevoked:
            .problem
        case .agentAbsent, .serversMissing: .note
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
        if founding == .ready {
            result += quorumFindings + members.flatMap(memberFindings) + agentFindings
            if agentPromotion != .complete {
                result.append(
                    ClusterFinding(
                        issue: .serversMissing(
                            present: members.count, wanted: serverLimit, agentPromotion),
                        machine: promotionCandidate, name: promotionCandidate.map(hostname) ?? "",
                        isOwn: promotionCandidate == node, hasAgents: !agents.isEmpty))
            }
        }
        result += joinFindings
        // This machine is not ready even if no member list mentions it.
        if condition != .working, !result.contains(where: { $0.level == .outage }) {
            result.append(makeFinding(node, failure(of: node, as: machines[node]?.role)))
        }
        for index in result.indices { result[index].lastResort = lastResort(for: result[index]) }
        return result.enumerated().sorted { left, right in
            let (a, b) = (left.element, right.element)
            return a.level != b.level ? a.level > b.level : left.offset < right.offset
        }.map(\.element)
    }

    private var quorumFindings: [ClusterFinding] {
        guard !hasQuorum, isMajorityUnreachable || condition != .starting else { return [] }
        var finding = ClusterFinding(
            issue: .quorumLost(answering: responding, voters: voters.count), machine: nil, name: "",
            isOwn: false)
        finding.unreachableServers = unreachableServers.map(hostname)
        return [finding]
    }

    private func memberFindings(_ member: Member) -> [ClusterFinding] {
        guard let id = member.node, let machine = machines[id] else {
            return [stranger(member.name, node: member.node)]
        }
        var finding = makeFinding(id, .serverAbsent(machine.presence))
        finding.memberName = member.name.isEmpty ? nil : member.name
        if machine.presence != .here { return [finding] }
        if member.isStalled {
            finding.issue = .serverStalled
            return [finding]
        }
        // No datastore works without a quorum, so do not report the reachable servers.
        guard machine.role == .server, !machine.isReady, hasQuorum || !isMajorityUnreachable else {
            return []
        }
        finding.issue = failure(of: id, as: .server)
        return [finding]
    }

    /// What to report about a machine whose datastore is not ready.
    private func failure(of id: NodeID, as role: DatastoreRole?) -> ClusterFinding.Issue {
        switch id == node ? condition : .failing {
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
            guard machine.role == .agent, !machine.isReady, hasQuorum else { return nil }
            finding.issue = failure(of: agent.node, as: .agent)
            return finding
        }
    }

    /// Findings for machines that have not joined and have published an obstacle.
    private var joinFindings: [ClusterFinding] {
        let inside = Set(members.compactMap(\.node) + agents.map(\.node))
        return machines.keys.sorted().compactMap { id in
            guard let machine = machines[id], machine.presence == .here, !machine.mayBeBooting,
                let obstacle = machine.standing?.obstacle, obstacle != .none,
                obstacle != .becomesServer
            else { return nil }
            // Joined machines are evaluated from the member list and their role facts.
            let isAlarm = obstacle == .alarm || obstacle == .foreignDatastore
            return inside.contains(id) && !isAlarm ? nil : makeFinding(id, .joinFails(obstacle))
        }
    }

    private func stranger(_ memberName: String, node: NodeID?) -> ClusterFinding {
        // A member's name is `host-` plus six digits of its node ID.
        let digits = memberName.suffix(6)
        let isRevoked =
            node.map(revoked.contains)
            ?? (memberName.utf8.count > 7 && revoked.contains { $0.description.hasPrefix(digits) })
        let host = memberName.utf8.count > 7 ? String(memberName.dropLast(7)) : memberName
        return ClusterFinding(
            issue: isRevoked ? .memberRevoked : .memberUnknown, machine: node, name: host,
            memberName: memberName.isEmpty ? nil : memberName, isOwn: false)
    }

    private func makeFinding(_ id: NodeID, _ issue: ClusterFinding.Issue) -> ClusterFinding {
        ClusterFinding(
            issue: issue, machine: id, name: hostname(id), isOwn: id == node,
            detail: id == node ? detail : "")
    }

    private var promotionCandidate: NodeID? {
        if case .promotionCandidate(let id) = agentPromotion { id } else { nil }
    }

    func hostname(_ id: NodeID) -> String { machines[id]?.name ?? id.short }
}
