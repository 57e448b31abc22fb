import ClusterModel
import MeshBase
import NetAddress

extension MemberView {
    /// The datastore names of a machine, which keeps the name under which it joined.
    func datastoreNames(of node: NodeID) -> [String] {
        let owned = mesh.owners.filter { $1 == node }.keys
        guard let current = mesh.peers[node].map(mesh.datastoreName),
            mesh.owners[current, default: node] == node
        else { return Array(owned) }
        return [current] + Array(owned) + Array(renamedMachines.filter { $1 == current }.keys)
    }

    /// The machines for which an operator has freed a server's slot: the successor of a forgotten
    /// server, or the machine with a removed server's hostname.
    var slotSuccessors: Set<NodeID> {
        let listed = Set(knownMembers.map(\.name))
        let removed = mesh.roleFacts.filter { node, fact in
            fact.role == .server && !listed.contains(fact.name)
                && mesh.peers[node]?.isPresent != true
        }
        guard !removed.isEmpty else { return [] }
        let successors = mesh.peers.values.filter { peer in
            let hostname = MemberName(mesh.datastoreName(of: peer))?.hostname
            return removed.contains { node, fact in
                // A reinstalled server has had its slot back, without a command.
                peer.predecessors.contains(node)
                    ? mesh.forgotten.contains(node) : MemberName(fact.name)?.hostname == hostname
            }
        }
        return Set(successors.map(\.id))
    }
}
