import Configuration
import HTTPAPI
import MeshBase
import MeshNode
import NetAddress

/// Predicts the problems that valid options would cause in this mesh.
package struct OptionReview: Sendable {
    package private(set) var problems: [ConfigPlanModel.Problem] = []

    private static let listAdvice: String = "if you meant to extend the list, use `set --add`"

    private let old: DaemonOptions
    private let new: DaemonOptions
    private var exitProblem: ConfigPlanModel.Problem?
    private var isOwnExit: Bool = false
    private var lacksOwnerKey: Bool = false

    package init(from old: DaemonOptions, to new: DaemonOptions, on node: Node) {
        (self.old, self.new) = (old, new)
        if new.hostname != old.hostname,
            node.members.values.contains(where: {
                $0.state == .alive && $0.record?.hostname == new.hostname
            })
        {
            reject(
                "another machine already has the hostname \(new.hostname)",
                fix: "choose a unique hostname")
        }
        if let name = new.exitNode, name != old.exitNode {
            let count = problems.count
            reviewExitNode(name, node)
            exitProblem = problems.dropFirst(count).first
        }
        if old.keptBackups == 0, new.keptBackups > 0, node.backups.series != nil,
            !node.isOwnerKeySafe
        {
            lacksOwnerKey = true
            reject(ProveOwnerKey.problem, fix: ProveOwnerKey.fix)
        }
        reviewRoutes(node)
        reviewConnectivity(node)
        for network in new.trustedNetworks
        where network.length == 0 && !old.trustedNetworks.cover(network) {
            warn(
                "\(network) lets any host on the machine's networks reach its mesh addresses and cluster ports",
                fix: "list only the hosts that need it")
        }
    }

    /// Checks the exit node of a change that has no plan. Only the machine itself is rejected,
    /// because any other machine can join, be allowed or advertise later.
    ///
    /// - Returns: a warning, if the exit node does not work yet.
    package func exitWarning() throws(APIError) -> String? {
        guard let problem = exitProblem else { return nil }
        guard !isOwnExit else { throw APIError(.invalid, problem.text, fix: problem.fix) }
        return "\(problem.text)\(problem.requiresForce ? blockage : ""); \(problem.fix)"
    }

    /// - Throws: if the change starts to keep backups that could not be decrypted.
    func requireOwnerKey() throws(APIError) {
        if lacksOwnerKey { throw APIError(.refused, ProveOwnerKey.problem, fix: ProveOwnerKey.fix) }
    }

    private var blockage: String {
        new.exitFallback == .direct ? "" : ", so Internet traffic is blocked"
    }

    private mutating func reviewExitNode(_ name: String, _ node: Node) {
        let exits = node.members.filter { $1.facts.offeredExit != nil }.keys
        let names = node.hostnames.filter { exits.contains($0.key) }.values.sorted()
        let fix =
            names.isEmpty
            ? "first run `edgevpn-swift set --offer-exit` on the exit node"
            : "use \(names.prefix(8).joined(separator: " or "))"
        guard let exit = node.machines.member(named: name) else {
            return reject("no machine is named \(quoted(name))", fix: fix)
        }
        if exit == node.configuration.identity.node {
            isOwnExit = true
            reject("\(name) cannot be its own exit node", fix: fix)
        } else if !node.machines.mayBeExit(exit) {
            reject(
                "the access policy does not allow \(name) to be an exit node",
                fix: "add it to exits")
        } else if !exits.contains(exit) {
            // A script may configure the clients before the exit node.
            warn(
                "\(name) is not an exit node yet\(blockage)",
                fix: "run `edgevpn-swift set --offer-exit` on \(name)")
        } else if node.members[exit]?.state != .alive {
            warn("the exit node \(name) is offline", fix: "start it")
        }
    }

    private mutating func reviewRoutes(_ node: Node) {
        let (machines, own) = (node.machines, node.configuration.identity.node)
        for route in new.offeredNetworks where !old.offeredNetworks.contains(route) {
            if let range = machines.meshPrefixes.first(where: route.overlaps) {
                reject(
                    "\(route) overlaps the mesh's address range \(range)",
                    fix: "advertise it under another prefix, as LAN=ADVERTISED")
            } else if !machines.mayAdvertise(route, own) {
                warn(
                    "the access policy does not allow the route \(route)", fix: "add it to networks"
                )
            }
        }
        for route in old.offeredNetworks where !new.offeredNetworks.cover(route) {
            warn(
                "the route \(route) is no longer advertised",
                fix: Self.listAdvice)
        }
        for route in node.routedSubnets
        where old.acceptedNetworks.cover(route) && !new.acceptedNetworks.cover(route) {
            warn(
                "the route \(route) is in use, and is no longer accepted",
                fix: Self.listAdvice)
        }
        if old.offersExit, !new.offersExit {
            warn(
                "machines that use this exit node lose their Internet access",
                fix: "change their exit-node")
        } else if new.offersExit, !old.offersExit, !machines.mayBeExit(own) {
            warn("the access policy does not allow this exit node", fix: "add it to exits")
        }
    }

    private mutating func reviewConnectivity(_ node: Node) {
        for peer in old.peers where !new.peers.contains(peer) {
            warn(
                "the node no longer contacts \(peer) after a restart",
                fix: Self.listAdvice)
        }
        if old.settings.relayBudget != .off, new.settings.relayBudget == .off {
            let (names, users) = (node.hostnames, node.relayUsers)
            let listed = users.map { names[$0] ?? $0.short }.sorted().prefix(8).joined(
                separator: ", ")
            warn(
                "the node stops relaying and accepts no TCP connections"
                    + (users.isEmpty ? "" : ", which may cut off \(listed)"),
                fix: "check that every site can reach another relay")
        }
    }

    private mutating func warn(_ text: String, fix: String) {
        problems.append(.init(text, fix: fix))
    }

    private mutating func reject(_ text: String, fix: String) {
        problems.append(.init(text, fix: fix, requiresForce: true))
    }
}
