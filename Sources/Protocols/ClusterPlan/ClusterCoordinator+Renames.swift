import MeshBase

extension ClusterCoordinator {
    /// Maps the listed name of each member or agent whose hostname has changed to the name that it
    /// would get now.
    ///
    /// A machine keeps the name under which it joined the datastore. Another machine may since have
    /// taken its previous hostname, and must not be mistaken for its replacement.
    var renamedMachines: [String: String] {
        guard let last = observed.last else { return [:] }
        let byAddress = nodesByAddress
        let members = last.members.map { member in
            (name: member.name, node: member.ipv4.flatMap { byAddress[$0] })
        }
        let agents = last.agents.map { (name: $0.name, node: Optional($0.node)) }
        var renamed: [String: String] = [:]
        for (name, node) in members + agents {
            guard let node, node.matchesDigits(memberName: name), let peer = peers[node] else {
                continue
            }
            let current = datastoreName(of: peer)
            if current != name { renamed[name] = current }
        }
        return renamed
    }
}
