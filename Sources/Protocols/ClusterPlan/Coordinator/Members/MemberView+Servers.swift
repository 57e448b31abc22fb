import MeshBase
import NetAddress

extension MemberView {
    /// Live servers that report ready, sorted by node ID. Uses local state for this node.
    private func readyServers(of cluster: ClusterIdentity) -> [NodeID] {
        let others = mesh.roleFacts.filter { node, fact in
            node != mesh.configuration.node && fact.cluster == cluster && fact.role == .server
                && fact.isReady && mesh.peers[node]?.isAlive == true
        }
        return trustedServers(among: others.keys + (isReadyServer ? [mesh.configuration.node] : []))
    }

    /// The ready servers of the certified cluster. A server not seen since startup has only a
    /// stored fact, and is listed only if there is no other.
    var readyServers: [NodeID] {
        let servers = mesh.founding.readyCluster.map(readyServers(of:)) ?? []
        let present = servers.filter { mesh.peers[$0]?.isPresent == true }
        return present.isEmpty ? servers : present
    }

    /// The other ready servers, plus the founder until it publishes a role, sorted by node ID.
    func contactableServers(in cluster: ClusterIdentity) -> [NodeID] {
        var servers = readyServers(of: cluster)
        if let owner = mesh.founding.owner, mesh.peers[owner]?.isAlive == true,
            mesh.roleFacts[owner]?.cluster != cluster
        {
            servers.append(owner)
        }
        return servers.filter { $0 != mesh.configuration.node }.sorted()
    }

    /// The IPv4 addresses of the servers to contact.
    var serverAddresses: [IPAddress] {
        (mesh.founding.readyCluster.map(contactableServers) ?? []).compactMap {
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
        return listedMembers.contains {
            $0.ipv4 == address && node.matchesDigits(memberName: $0.name)
        }
    }

    /// Filters self-declared servers down to the founder and the listed members. If none remains,
    /// as after the founder is revoked, returns all that are allowed to be servers.
    func trustedServers(among claimants: [NodeID]) -> [NodeID] {
        let allowed = claimants.filter { mesh.peers[$0]?.mayServe ?? true }.sorted()
        guard allowed.count > 1 else { return allowed }
        let members = listedMembers
        let listed = allowed.filter { node in
            node == mesh.founding.owner || node == mesh.configuration.node
                || members.contains { isMachine(node, listedAs: $0) }
        }
        return listed.isEmpty ? allowed : listed
    }

    /// Whether the datastore name of `peer` may belong to another machine. Six ID digits can be
    /// brute-forced, so on a collision only the listed address identifies the member.
    func isNameContested(of peer: ClusterPeer) -> Bool {
        let name = mesh.datastoreName(of: peer)
        let listedAddress = observed.last?.members.first { $0.name == name }?.ipv4
        guard listedAddress == nil || listedAddress != peer.ipv4 else { return false }
        return mesh.peers.values.contains { other in
            other.id != peer.id && other.id.matchesDigits(memberName: name)
                && (mesh.datastoreName(of: other) == name
                    || listedAddress != nil && listedAddress == other.ipv4)
        }
    }

    /// Also checks the address, because the digits alone can be brute-forced.
    private func isMachine(_ node: NodeID, listedAs member: DatastoreMember) -> Bool {
        node.matchesDigits(memberName: member.name) && member.ipv4 == mesh.peers[node]?.ipv4
    }

    private var listedMembers: [DatastoreMember] {
        if case .running(_, .server) = stage, let last = observed.last { return last.members }
        guard let cluster = mesh.founding.readyCluster, let founder = mesh.founding.owner else {
            return []
        }
        var result: [DatastoreMember] = []
        var seen: Set<NodeID> = [founder]
        var waiting = [founder]
        let publishers = mesh.memberFacts.keys.filter { mesh.peers[$0] != nil }.sorted()
        while let publisher = waiting.popLast(), result.count < EtcdPlan.agentLimit {
            guard let fact = mesh.memberFacts[publisher], fact.cluster == cluster else { continue }
            result += fact.members
            for member in fact.members {
                for peer in publishers where isMachine(peer, listedAs: member) {
                    if seen.insert(peer).inserted { waiting.append(peer) }
                }
            }
        }
        return result
    }
}

extension NodeID {
    /// Whether a datastore name ends in this node's ID digits. The hostname part may change.
    func matchesDigits(memberName name: String) -> Bool {
        NodeID.digits(inMemberName: name) == bytes.prefix64 >> 40
    }

    /// The six hex digits at the end of a name in the datastore; `nil` for a name of another form.
    static func digits(inMemberName name: String) -> UInt64? {
        guard name.utf8.count > 7, name.dropLast(6).last == "-" else { return nil }
        return UInt64(name.suffix(6), radix: 16)
    }
}

extension HostIdentity {
    /// Whether the named member is this machine. The address alone is not proof, because other
    /// nodes can claim it.
    package func isMember(named name: String, at address: IPAddress?) -> Bool {
        name == self.name || node.matchesDigits(memberName: name) && address == ipv4
    }
}
