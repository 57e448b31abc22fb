import MeshBase

/// Something that a person should know about the cluster. Programs look at ``issue``; words for
/// people are made from it in one place.
package struct ClusterFinding: Hashable, Sendable {
    package enum Level: Int, Hashable, Sendable, Comparable {
        /// Worth knowing: nothing has to be done now.
        case note
        /// Something is broken, and the cluster goes on without it.
        case problem
        /// The cluster does not work, or this machine has no part in it.
        case outage

        package static func < (left: Level, right: Level) -> Bool { left.rawValue < right.rawValue }
    }

    package enum Issue: Hashable, Sendable {
        /// Of so many voting servers so many answer, which is no majority.
        case quorumLost(answering: Int, voters: Int)
        /// The machine of a server does not answer.
        case serverAbsent(MachinePresence)
        /// The machine answers, and its datastore does not work.
        case serverFails
        /// The datastore on this machine has not responded since it started.
        case starting
        /// The datastore does not list this server as a voting member.
        case notListed
        /// This machine is being removed from the datastore.
        case leaving
        /// It was admitted as a server, and never started or never caught up.
        case serverStalled
        /// It calls itself a server, and the datastore lists it as an agent.
        case serverListedAsAgent
        /// A member of the datastore that is no machine of the mesh.
        case memberUnknown
        /// The root took the machine's certificate back, and the datastore still lists it.
        case memberRevoked
        case agentAbsent(MachinePresence)
        case agentFails
        /// It wants a part in the datastore and does not get it.
        case joinFails(ClusterObstacle)
        /// This machine has the claim to found, and its datastore does not start.
        case foundingFails
        /// The root took the certificate of this very machine back.
        case revoked
        /// Fewer servers than are wanted.
        case serversMissing(present: Int, wanted: Int, ServerSuccession)
    }

    package var issue: Issue
    /// The machine that it is about; `nil` for the cluster as a whole, and for members that are no
    /// machine of the mesh.
    package var machine: NodeID?
    /// What people call the machine: its host name, or what the datastore calls it.
    package var name: String
    /// What the datastore calls it, where `cluster remove` needs that name.
    package var memberName: String?
    /// Whether it is about the machine that says so.
    package var isOwn: Bool
    /// What the machine's own datastore said last; only about itself.
    package var detail: String = ""
    /// The host names of servers that do not answer, where the others lack a quorum.
    package var absentees: [String] = []
    /// The destructive step that the remedy may name, if the evidence justifies one.
    package var lastResort: DestructiveStep?
}

extension ClusterFinding {
    package var level: Level {
        switch issue {
        case .quorumLost, .revoked, .foundingFails, .starting, .notListed, .leaving: .outage
        case .serverFails, .agentFails, .joinFails: isOwn ? .outage : .problem
        case .serverAbsent, .serverStalled, .serverListedAsAgent, .memberUnknown, .memberRevoked:
            .problem
        case .agentAbsent, .serversMissing: .note
        }
    }
}

// MARK: - Judging

extension ClusterEvidence {
    /// What is wrong, the worst first; equal evidence gives equal findings in equal order.
    package var findings: [ClusterFinding] {
        var result: [ClusterFinding] = []
        if revoked.contains(node) { result.append(about(node, .revoked)) }
        if isFoundingInVain { result.append(about(node, .foundingFails)) }
        if founding == .ready {
            result += quorumFindings + members.flatMap(memberFindings) + agentFindings
            if case .complete = succession {
            } else {
                result.append(
                    ClusterFinding(
                        issue: .serversMissing(
                            present: members.count, wanted: serverLimit, succession),
                        machine: heir, name: heir.map(name) ?? "", isOwn: heir == node))
            }
        }
        result += joinFindings
        // This machine is not ready even if no member list mentions it.
        if condition != .working, !result.contains(where: { $0.level == .outage }) {
            result.append(about(node, failure(of: node, as: machines[node]?.role)))
        }
        for index in result.indices { result[index].lastResort = lastResort(for: result[index]) }
        return result.enumerated().sorted { left, right in
            let (a, b) = (left.element, right.element)
            return a.level != b.level ? a.level > b.level : left.offset < right.offset
        }.map(\.element)
    }

    private var quorumFindings: [ClusterFinding] {
        guard !hasQuorum, isLostByAbsence || condition != .starting else { return [] }
        // Those that are there cannot work without the others, and are not to blame.
        let answering = isLostByAbsence ? present : answering
        var finding = ClusterFinding(
            issue: .quorumLost(answering: answering, voters: voters.count), machine: nil, name: "",
            isOwn: false)
        finding.absentees = absentees.map(name)
        return [finding]
    }

    private func memberFindings(_ member: Member) -> [ClusterFinding] {
        guard let id = member.node, let machine = machines[id] else {
            return [stranger(member.name, node: member.node)]
        }
        var finding = about(id, .serverAbsent(machine.presence))
        finding.memberName = member.name.isEmpty ? nil : member.name
        if machine.presence != .here { return [finding] }
        if member.isStalled {
            finding.issue = .serverStalled
            return [finding]
        }
        // Without a quorum no datastore works: those of machines that answer are not to blame.
        guard machine.role == .server, !machine.isReady, hasQuorum || !isLostByAbsence else {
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
            var finding = about(agent.node, .agentAbsent(machine.presence))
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

    /// Machines without a part in the datastore that say what keeps them from it.
    private var joinFindings: [ClusterFinding] {
        let inside = Set(members.compactMap(\.node) + agents.map(\.node))
        return machines.keys.sorted().compactMap { id in
            guard let machine = machines[id], machine.presence == .here, !machine.mayBeBooting,
                let obstacle = machine.standing?.obstacle, obstacle != .none,
                obstacle != .becomesServer
            else { return nil }
            // Those inside are judged by what the datastore and their role say.
            let isAlarm = obstacle == .alarm || obstacle == .foreignDatastore
            return inside.contains(id) && !isAlarm ? nil : about(id, .joinFails(obstacle))
        }
    }

    private func stranger(_ memberName: String, node: NodeID?) -> ClusterFinding {
        // A member is called `host-` and six digits of its node id.
        let digits = memberName.suffix(6)
        let isRevoked =
            node.map(revoked.contains) ?? false
            || memberName.utf8.count > 7
                && revoked.contains { $0.description.hasPrefix(digits) }
        let host = memberName.utf8.count > 7 ? String(memberName.dropLast(7)) : memberName
        return ClusterFinding(
            issue: isRevoked ? .memberRevoked : .memberUnknown, machine: node, name: host,
            memberName: memberName.isEmpty ? nil : memberName, isOwn: false)
    }

    private func about(_ id: NodeID, _ issue: ClusterFinding.Issue) -> ClusterFinding {
        ClusterFinding(
            issue: issue, machine: id, name: name(id), isOwn: id == node,
            detail: id == node ? detail : "")
    }

    private var heir: NodeID? { if case .heir(let heir) = succession { heir } else { nil } }

    private func name(_ id: NodeID) -> String { machines[id]?.name ?? id.short }
}
