import ClusterModel
import MeshBase
import NetAddress

/// The datastore's members as this node knows them, from its own probes and from published facts.
/// It is derived from the other parts and stores nothing of its own.
struct MemberView {
    let mesh: MeshView
    let stage: Stage
    let observed: ObservedDatastore

    /// Where the member list comes from, which determines how recent it is.
    enum MemberSource {
        /// A working datastore returned the list, here or on a server that is alive.
        case current
        /// The list was current earlier in this run.
        case thisRun
        /// This server published the list, in this run or an earlier one.
        case ownFact
        /// This machine, or a server that is alive, saw the list before its last start.
        case earlierRun
        /// Only absent machines published the list. They may have been replaced since.
        case absentServers
    }

    /// Whether this node is a healthy voting member, and so may admit joiners.
    var isReadyServer: Bool {
        guard case .running(_, .server) = stage, let last = observed.last, last.isHealthy else {
            return false
        }
        let own = (name: mesh.ownName, address: mesh.peers[mesh.configuration.node]?.ipv4)
        return last.members.contains { member in
            (member.name == own.name || member.ipv4 != nil && member.ipv4 == own.address)
                && member.isVoter
        }
    }

    /// Whether the last probe since the datastore started found it working, with this machine in it.
    var isServing: Bool {
        guard case .running(_, let role) = stage else { return false }
        return role == .server ? isReadyServer : observed.last?.isHealthy == true
    }

    /// Whether this machine may have pods that it can drain.
    var runsPods: Bool { mesh.configuration.kind.isKubernetes && isServing }

    /// The cluster that a fact must refer to in order to be shown.
    var shownCluster: ClusterIdentity? {
        switch stage {
        case .running(let cluster, _), .restarting(let cluster, _), .starting(let cluster, _),
            .paused(let cluster, _, _):
            cluster
        case .inspecting, .empty, .bootstrapping, .halted, .requesting, .archivingData, .leaving,
            .retired,
            .alarmed, .revoked:
            mesh.bootstrapping.readyCluster
        }
    }

    /// The agents as this machine saw them last, or as they report themselves.
    var knownAgents: [ClusterAgent] {
        if canListMembers, let observation = observed.last {
            // A K3s server registers its Node before the Node gets the label of its role.
            return observation.agents.filter {
                mesh.joinStatuses[$0.node]?.obstacle != .becomesServer
                    || mesh.peers[$0.node]?.isAlive != true
            }
        }
        guard let cluster = shownCluster else { return [] }
        return mesh.roleFacts.filter { $0.value.cluster == cluster && $0.value.role == .agent }
            // A revoked or forgotten machine cannot retract its report.
            .filter { mesh.peers[$0.key] != nil }
            .map { ClusterAgent(name: $0.value.name, node: $0.key) }
            .sorted { ($0.name, $0.node) < ($1.name, $1.node) }
    }

    /// Maps the listed name of each member or agent whose hostname has changed to the name that it
    /// would get now.
    var renamedMachines: [String: String] {
        guard let last = observed.last else { return [:] }
        let byAddress = mesh.nodesByAddress
        let members = last.members.map { member in
            (
                name: member.name,
                node: mesh.owners[member.name] ?? member.ipv4.flatMap { byAddress[$0] }
            )
        }
        let agents = last.agents.map { (name: $0.name, node: Optional($0.node)) }
        var renamed: [String: String] = [:]
        for (name, node) in members + agents {
            guard let node, node.matchesDigits(memberName: name), let peer = mesh.peers[node] else {
                continue
            }
            let current = mesh.datastoreName(of: peer)
            if current != name { renamed[name] = current }
        }
        return renamed
    }

    var knownMembers: [DatastoreMember] { memberList.members }

    var memberList: (members: [DatastoreMember], source: MemberSource) {
        let own = canListMembers ? observed.last : nil
        if let own, own.isHealthy { return (own.members, .current) }
        if let members = readyServersMembers { return (members, .current) }
        if let own { return (own.members, .thisRun) }
        let publishers = memberPublishers
        if stage.joinedRole == .server, publishers.contains(mesh.configuration.node),
            let fact = mesh.memberFacts[mesh.configuration.node]
        {
            return (fact.members, .ownFact)
        }
        if let confirmed = mesh.confirmedList, confirmed.cluster == shownCluster {
            return (confirmed.members, .thisRun)
        }
        // A replaced server's list stays in the ledger, but its successors outnumber it.
        let credible = trustedServers(among: publishers)
        let lists = credible.map { mesh.memberFacts[$0]?.members ?? [] }
        var votes: [[DatastoreMember]: Int] = [:]
        for list in lists { votes[list, default: 0] += 1 }
        let members = lists.max { votes[$0, default: 0] < votes[$1, default: 0] } ?? []
        let isVouchedFor = zip(credible, lists).contains { publisher, list in
            list == members && mesh.peers[publisher]?.isPresent == true
        }
        return (members, isVouchedFor ? .earlierRun : .absentServers)
    }

    /// The next value of ``MeshView/confirmedList``. After a restore, the lists of the removed
    /// servers outnumber the valid one, so this node must remember which that is.
    var confirmedList: (cluster: ClusterIdentity?, members: [DatastoreMember])? {
        // A stored fact can claim readiness after a cold start. A grant or a probe proves it.
        let hasGrant = if case .starting = stage { true } else { false }
        guard hasGrant || isServing || mesh.confirmedList != nil,
            case (let members, .current) = memberList
        else { return mesh.confirmedList }
        return (shownCluster, members)
    }

    /// Since Kubernetes 1.32, an agent can list only its own Node, so it relies on the servers'
    /// facts.
    var canListMembers: Bool {
        guard case .running(_, .agent) = stage, let last = observed.last else { return true }
        return !last.members.isEmpty
    }

    /// Whether the other servers that are alive and ready are a majority of the voters.
    var othersHaveQuorum: Bool {
        let voters = (readyServersMembers ?? []).filter(\.isVoter)
        let ready = voters.count { machine(behind: $0).map(isOtherReadyServer) ?? false }
        return Majority(ready, of: voters.count).isMet
    }

    /// Whether another server that is alive reports a working datastore.
    var hasOtherReadyServer: Bool { readyServersMembers != nil }

    /// The peer that runs a member. Without a known owner, uses the address and then the name.
    func machine(behind member: DatastoreMember) -> NodeID? {
        if let owner = owners[member.name] { return mesh.peers[owner]?.id }
        let atAddress = mesh.peers.values.filter { $0.isAtAddress(member.ipv4, of: member.name) }
        return atAddress.map(\.id).min()
            ?? mesh.peers.values.filter { mesh.datastoreName(of: $0) == member.name }.map(\.id)
            .min()
    }

    /// The member list of another server that is alive and ready.
    var readyServersMembers: [DatastoreMember]? {
        trustedServers(among: memberPublishers.filter(isOtherReadyServer)).first
            .flatMap { mesh.memberFacts[$0]?.members }
    }

    private var memberPublishers: [NodeID] {
        let cluster = shownCluster
        return mesh.memberFacts.filter { $0.value.cluster == cluster }.keys.sorted()
    }

    private func isOtherReadyServer(_ node: NodeID) -> Bool {
        guard node != mesh.configuration.node, mesh.peers[node]?.isPresent == true,
            let fact = mesh.roleFacts[node]
        else { return false }
        return fact.cluster == shownCluster && fact.role == .server && fact.isReady
    }
}

extension ClusterPeer {
    /// Whether the member at `address` is this peer. An address can pass to another node, so the
    /// address does not count if the member's name ends in another node's digits.
    func isAtAddress(_ address: IPAddress?, of memberName: String) -> Bool {
        guard address != nil, address == ipv4 else { return false }
        return MemberName(memberName) == nil || id.matchesDigits(memberName: memberName)
    }
}
