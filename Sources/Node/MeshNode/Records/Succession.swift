import AdminLog
import MeshBase

/// Decides which nodes a node replaces. Hostnames, server slots and the exit node all follow it.
///
/// A node replaces another one in two cases, and never because that one is offline:
///
/// - An admin has run `forget --replaced-by`, and the forgotten node has not returned.
/// - Both request one hostname and have one ``HardwareProof`` key, which no node has marked as shared.
struct Succession: Sendable {
    private struct Machine: Hashable {
        let key: NodeID
        let hostname: String
    }

    private var machines: [NodeID: Machine] = [:]
    private var installations: [Machine: Set<NodeID>] = [:]
    private var sharedKeys: Set<NodeID> = []
    private let appointed: [NodeID: Set<NodeID>]

    init(_ directory: MachineDirectory) {
        let ranking = HostnameRanking(directory.rules.state)
        appointed = directory.rules.state.predecessors.mapValues { nodes in
            nodes.filter { ranking.isVoid(directory.facts(of: $0).hostnameClaim, of: $0) }
        }
        add(directory.id, directory.settings.hostname, directory.ownHardware)
        for (id, member) in directory.members { add(id, member.record?.hostname, member.hardware) }
    }

    private mutating func add(_ node: NodeID, _ hostname: String?, _ proof: HardwareProof?) {
        guard let proof else { return }
        if proof.isShared { sharedKeys.insert(proof.publicKey) }
        guard let hostname else { return }
        let machine = Machine(key: proof.publicKey, hostname: hostname.lowercased())
        machines[node] = machine
        installations[machine, default: []].insert(node)
    }

    /// The installations of one machine replace each other, so callers check which one is running.
    func predecessors(of node: NodeID) -> Set<NodeID> {
        var result = appointed[node] ?? []
        if let machine = machines[node], !sharedKeys.contains(machine.key) {
            result.formUnion(installations[machine] ?? [])
        }
        return result.subtracting([node])
    }
}
