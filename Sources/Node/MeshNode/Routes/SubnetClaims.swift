import MeshBase
import NetAddress

/// The subnets that this machine has routed through the mesh, and whom they belong to.
///
/// A claim outlasts its router's absence, a restart of this node and the loss of its ledger. It
/// begins only with a working route, because the way to a router can lead into its own subnet.
package struct SubnetClaims: Codable, Hashable, Sendable {
    /// The routers of each accepted subnet.
    private(set) var routers: [IPPrefix: Set<NodeID>] = [:]
    /// The pod and Service ranges of `--cluster-network`.
    private(set) var clusterNetworks: Set<IPPrefix> = []

    package init() {}

    var isEmpty: Bool { routers.isEmpty && clusterNetworks.isEmpty }

    /// Adds the routed subnets, and removes those that a command or their routers have ended.
    mutating func update(_ routes: Routes, _ machines: MachineDirectory) {
        let routed = Set(routes.nextHops.keys)
        var owners: [IPPrefix: Set<NodeID>] = [:]
        for (node, member) in machines.members {
            for network in member.facts.offeredNetworks + member.facts.failingNetworks
            where machines.settings.accepts(network) && machines.mayAdvertise(network, node) {
                owners[network, default: []].insert(node)
            }
        }
        var next: [IPPrefix: Set<NodeID>] = [:]
        for network in routed.union(routers.keys).sorted() where next.count < Routes.limit {
            if case .endpoint = routes.refusals[network] { continue }
            guard machines.settings.accepts(network) else { continue }
            let remaining =
                owners[network] ?? (routers[network] ?? []).filter(machines.isUnaccountedFor)
            if !remaining.isEmpty { next[network] = remaining }
        }
        routers = next
        if !machines.settings.routesClusterNetwork || machines.settings.runsDatastore {
            clusterNetworks = []
        } else if !routes.clusterNetworks.isEmpty {
            clusterNetworks = routes.clusterNetworks.intersection(routed.union(clusterNetworks))
        }
    }
}

extension MachineDirectory {
    /// Whether this node lacks the machine's facts, and no command has removed the machine.
    fileprivate func isUnaccountedFor(_ node: NodeID) -> Bool {
        guard !rules.revokedNodes.contains(node), rules.state.forgotten[node] == nil else {
            return false
        }
        return (members[node]?.facts.release ?? .unnumbered) == .unnumbered
    }
}
