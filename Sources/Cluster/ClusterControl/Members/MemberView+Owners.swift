import ClusterModel
import MeshBase
import NetAddress

/// Which node owns a name in the datastore.
///
/// A name has only six digits of a node ID, which any member can match by generating keys. The full
/// ID comes from the servers:
///
/// 1. A server assigns a name to the only node that has it, and keeps that assignment. An
///    impostor must know the ID that it matches, so it appears later.
/// 2. The server publishes, with its member list, the owners that cannot be derived again.
/// 3. The other servers adopt those owners. All other nodes read them from the trusted lists.
///
/// A name without an owner falls back to digits and address.
extension MemberView {
    /// Listed names, and one current name for each node.
    private static let ownerLimit = 2 * EtcdPlan.agentLimit

    /// Returns the next value of ``MeshView/owners``.
    func assignOwners() -> [String: NodeID] {
        // A node that is still joining receives the other nodes in arbitrary order.
        guard mesh.isParticipating, stage == .inspecting || stage.role == .server else {
            return [:]
        }
        var owners = mesh.owners
        let claimants = Dictionary(grouping: mesh.peers.values, by: mesh.datastoreName)
        for name in claimants.keys.sorted() where owners.count < MemberView.ownerLimit {
            guard owners[name] == nil, claimants[name]?.count == 1 else { continue }
            owners[name] = claimants[name]?.first?.id
        }
        // A machine that was renamed keeps its name in the datastore.
        for (name, address) in listedAddresses where owners[name] == nil {
            let matching = mesh.peers.values.filter { $0.id.matchesDigits(memberName: name) }
            if matching.count == 1, let peer = matching.first, peer.isAtAddress(address, of: name) {
                owners[name] = peer.id
            }
        }
        // What this server has published is final, so that a stolen server cannot reassign the
        // names of the others. Otherwise the statement of the lowest ID wins.
        let own = mesh.configuration.node
        let servers = (observed.last?.members ?? []).compactMap { owners[$0.name] }
        let others = Set(servers + [mesh.bootstrapping.owner ?? own]).subtracting(mesh.revoked)
        for publisher in others.sorted(by: >) + [own] {
            guard let fact = mesh.memberFacts[publisher], fact.cluster == shownCluster else {
                continue
            }
            for owner in fact.owners
            where owners[owner.name] != nil || owners.count < MemberView.ownerLimit {
                owners[owner.name] = owner.node
            }
        }
        owners[mesh.ownName] = own
        guard let listed = listedNames else { return owners }
        return owners.filter { name, node in
            listed.contains(name) || claimants[name]?.contains { $0.id == node } == true
        }
    }

    /// The owners to publish, most important first: the servers, and then every name that a
    /// restarted server could not assign from the mesh alone.
    var publishedOwners: [NameOwner] {
        let servers = Set((observed.last?.members ?? []).map(\.name))
        let listed = listedNames ?? []
        let byDigits = Dictionary(grouping: mesh.peers.values, by: \.id.nameDigits)
        let rank = { (name: String) in servers.contains(name) ? 0 : listed.contains(name) ? 1 : 2 }
        return mesh.owners.filter { name, node in
            guard !servers.contains(name), let peer = mesh.peers[node] else { return true }
            return byDigits[node.nameDigits]?.count != 1 || mesh.datastoreName(of: peer) != name
        }
        .map { NameOwner(name: $0.key, node: $0.value) }
        .sorted { (rank($0.name), $0.name) < (rank($1.name), $1.name) }
    }

    /// The known owners of names: this server's own assignments, or those in the trusted lists.
    var owners: [String: NodeID] { trustedList.owners }

    /// The name and address of each machine in the last probe.
    var listedAddresses: [(name: String, ipv4: IPAddress?)] {
        guard let last = observed.last else { return [] }
        return last.members.map { ($0.name, $0.ipv4) } + last.clients.map { ($0.name, $0.ipv4) }
    }

    private var listedNames: Set<String>? {
        observed.last.map { last in
            Set(last.members.map(\.name) + last.clients.map(\.name) + last.agents.map(\.name))
        }
    }
}
