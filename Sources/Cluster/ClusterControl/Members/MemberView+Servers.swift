import ClusterModel
import MeshBase
import NetAddress

extension MemberView {
    /// Live servers that report ready, sorted by node ID. Uses local state for this node.
    private func readyServers(of cluster: ClusterIdentity) -> [NodeID] {
        let others = mesh.roleFacts.filter { node, fact in
            node != mesh.configuration.node && fact.cluster == cluster && fact.role == .server
                && fact.isReady && mesh.peers[node]?.isAlive == true
        }
        let claimants = others.keys + (isReadyServer ? [mesh.configuration.node] : [])
        // After a power cut, no node observes that a replaced founder is dead. It would be the
        // only trusted server if the chain of member lists to its successors is broken.
        let present = claimants.filter { mesh.peers[$0]?.isPresent == true }
        return trustedServers(among: mesh.isDiscovering || present.isEmpty ? claimants : present)
    }

    /// The ready servers of the certified cluster. A server not seen since startup has only a
    /// stored fact, and is listed only if there is no other.
    var readyServers: [NodeID] {
        let servers = mesh.bootstrapping.readyCluster.map(readyServers(of:)) ?? []
        let present = servers.filter { mesh.peers[$0]?.isPresent == true }
        return present.isEmpty ? servers : present
    }

    /// The other ready servers, plus the founder until it publishes a role, sorted by node ID.
    func contactableServers(in cluster: ClusterIdentity) -> [NodeID] {
        var servers = readyServers(of: cluster)
        if let owner = mesh.bootstrapping.owner, mesh.peers[owner]?.isAlive == true,
            mesh.roleFacts[owner]?.cluster != cluster,
            mesh.peers[owner]?.deniedRoles.contains(.server) == false
        {
            servers.append(owner)
        }
        return servers.filter { $0 != mesh.configuration.node }.sorted()
    }

    /// Whether `node` reports that it is a server, and the last probe does not show that. Until the
    /// next probe, it would have the wrong role in reports, and could not become a lease voter.
    func isProbeOutdated(byRoleOf node: NodeID) -> Bool {
        guard let fact = mesh.roleFacts[node], fact.role == .server, let last = observed.last else {
            return false
        }
        return last.agents.contains { $0.node == node }
            || fact.isReady && isReadyServer && !votingServers.contains(node)
    }

    /// A member that has not become a voter in time. It blocks the join of other servers.
    func memberToEvict(at now: BootInstant) -> ObservedDatastore.Incomplete? {
        guard isReadyServer else { return nil }
        return observed.incomplete.first { now - $0.since >= catchUpLimit(of: $0.id) ?? $0.limit }
    }

    /// `nil` unless the member's machine reports that it is still copying the data.
    func catchUpLimit(of memberID: UInt64) -> Duration? {
        guard let member = observed.last?.members.first(where: { $0.id == memberID }),
            let node = machine(behind: member), mesh.peers[node]?.isPresent == true,
            mesh.joinStatuses[node]?.obstacle == .becomesServer
        else { return nil }
        return mesh.configuration.kind.catchUpLimit
    }

    /// Whether the datastore counts this agent as a voter, as after a disk image from before its promotion.
    var isAgentListedAsVoter: Bool {
        guard case .running(_, .agent) = stage, mesh.configuration.role != .agent, isServing else {
            return false
        }
        return [knownMembers, readyServersMembers ?? []].allSatisfy { list in
            list.contains { $0.isVoter && $0.name == mesh.ownName }
        }
    }

    /// The IPv4 addresses of the servers to contact.
    var serverAddresses: [IPAddress] {
        (mesh.bootstrapping.readyCluster.map(contactableServers) ?? []).compactMap {
            mesh.peers[$0]?.ipv4
        }
    }

    /// Whether `node` is known to be a datastore member at `address`.
    ///
    /// Uses the local datastore's member list if available. Otherwise it trusts the founder's
    /// published list and, transitively, the lists of the members in it. Other nodes can publish
    /// anything.
    func lists(_ node: NodeID, at address: IPAddress) -> Bool {
        guard node != mesh.configuration.node else { return stage.role == .server }
        return trustedList.contains(node, at: address)
    }

    /// Filters self-declared servers down to the founder and the listed members. If none remains,
    /// as after the founder is revoked, returns all that are allowed to be servers.
    func trustedServers(among claimants: [NodeID]) -> [NodeID] {
        let allowed = claimants.filter { mesh.peers[$0]?.mayServe ?? true }.sorted()
        guard allowed.count > 1 else { return allowed }
        let list = trustedList
        let listed = allowed.filter { node in
            node == mesh.bootstrapping.owner || node == mesh.configuration.node
                || list.contains(node, at: mesh.peers[node]?.ipv4)
        }
        return listed.isEmpty ? allowed : listed
    }

    /// Whether a request from `peer` could remove or replace another machine.
    func isNameContested(of peer: ClusterPeer) -> Bool {
        let name = mesh.datastoreName(of: peer)
        // The host also matches a renamed machine, by its digits and address.
        let matched = listedAddresses.filter {
            peer.id.matchesDigits(memberName: $0.name) && $0.ipv4 != nil && $0.ipv4 == peer.ipv4
        }
        let owners = ([name] + matched.map(\.name)).compactMap { mesh.owners[$0] }
        guard owners.allSatisfy({ $0 == peer.id }) else { return true }
        guard mesh.owners[name] == nil else { return false }
        // Without an owner, only the listed address distinguishes two nodes of one name.
        let listedAddress = observed.last?.members.first { $0.name == name }?.ipv4
        guard listedAddress == nil || listedAddress != peer.ipv4 else { return false }
        return mesh.peers.values.contains { other in
            other.id != peer.id && other.id.matchesDigits(memberName: name)
                && (mesh.datastoreName(of: other) == name
                    || listedAddress != nil && listedAddress == other.ipv4)
        }
    }

    /// This server's own list, or else the founder's and those of the servers in it.
    var trustedList: TrustedList {
        var list = TrustedList(owners: stage.joinedRole == .server ? mesh.owners : [:])
        if case .running(_, .server) = stage, let last = observed.last {
            list.members = last.members
            return list
        }
        guard let cluster = mesh.bootstrapping.readyCluster, let founder = mesh.bootstrapping.owner
        else {
            return list
        }
        // An impostor shares its digits with a server. Such nodes are read last, when a list from
        // an updated server has probably named the owner.
        let publishers = mesh.memberFacts.keys.filter { mesh.peers[$0] != nil && $0 != founder }
        let byDigits = Dictionary(grouping: publishers, by: \.nameDigits)
        var waiting = publishers.sorted {
            (byDigits[$0.nameDigits]?.count ?? 0, $0) < (byDigits[$1.nameDigits]?.count ?? 0, $1)
        }
        var next: NodeID? = founder
        while let publisher = next, list.members.count < EtcdPlan.agentLimit {
            if let fact = mesh.memberFacts[publisher], fact.cluster == cluster { list.add(fact) }
            next = waiting.firstIndex {
                list.hasOwner($0) || list.contains($0, at: mesh.peers[$0]?.ipv4)
            }
            .map { waiting.remove(at: $0) }
        }
        return list
    }
}

/// The members according to trusted servers.
struct TrustedList {
    var members: [DatastoreMember] = []
    var owners: [String: NodeID]

    /// The first statement about a name wins.
    mutating func add(_ fact: MemberListFact) {
        members += fact.members
        for owner in fact.owners where owners[owner.name] == nil { owners[owner.name] = owner.node }
    }

    /// Holds whatever address the node has at present. The list decides contested addresses, so it
    /// must not change with that decision.
    func hasOwner(_ node: NodeID) -> Bool { members.contains { owners[$0.name] == node } }

    func contains(_ node: NodeID, at address: IPAddress?) -> Bool {
        members.contains { isOwner(node, of: $0, at: address) }
    }

    /// A name without an owner is matched by the digits and the address.
    private func isOwner(_ node: NodeID, of member: DatastoreMember, at address: IPAddress?) -> Bool
    {
        member.ipv4 == address
            && (owners[member.name].map { $0 == node }
                ?? node.matchesDigits(memberName: member.name))
    }
}
