import MeshBase

/// A machine and the role that it gets.
package struct RoleChange: Hashable, Sendable {
    package var node: NodeID
    package var role: DatastoreRole

    package init(_ node: NodeID, to role: DatastoreRole) {
        self.node = node
        self.role = role
    }
}

/// What the cluster does next to reach its number of servers.
package enum ScalingStep: Hashable, Sendable {
    case change(RoleChange)
    case waiting(Obstacle)
    /// The cluster has that number, or as many servers as its machines allow.
    case done
}

/// Selects the machines that change their role. The plan of `cluster scale` and the nodes that carry
/// it out use the same functions.
extension Roster {
    /// The changes that lead to `count` servers, in order, as far as the machines allow them.
    package func roleChanges(toReach count: Int) -> [RoleChange] {
        count > members.count
            ? promotions(count - members.count, among: promotableAgents)
            : demotions(members.count - count)
    }

    /// Why the cluster cannot get `count` servers, however long the nodes wait.
    func scalingRefusal(_ count: Int) -> Obstacle? {
        guard bootstrapping == .ready, !members.isEmpty else {
            return split == .none ? .noCluster : .splitBrain
        }
        let fixed = serverNodes.filter { !mayBecomeAgent($0) }
        return fixed.count > count ? .fixedServers(fixed.map(named)) : nil
    }

    package var scalingStep: ScalingStep {
        if let obstacle = obstacle(to: .scalingStep) { return .waiting(obstacle) }
        if let step = promotionStep { return step }
        // The lease voters must never depend on more than one machine that is no longer a server.
        guard serverNodes.allSatisfy({ scalingFacts[$0]?.areLeaseVotersCurrent == true }) else {
            return .waiting(.leaseVoters)
        }
        return demotions(members.count - serverLimit).first.map(ScalingStep.change) ?? .done
    }

    /// Such a server would admit machines according to another number.
    var serversIgnoringTarget: [NodeID] { serverNodes.filter { !followsTarget($0) } }

    func followsTarget(_ node: NodeID) -> Bool {
        serverTarget == nil || scalingFacts[node]?.target == serverTarget
    }

    var promotableAgents: [NodeID] {
        machines.filter { _, machine in
            machine.presence == .here && machine.role == .agent && machine.isReady
                && machine.mayServe && [.auto, .server].contains(machine.joinStatus?.preference)
        }.keys.sorted()
    }

    /// Prefers an agent with `role: server`, and then the best-placed one.
    func nextServer(among agents: [NodeID], joining servers: [NodeID]) -> NodeID? {
        let configured = agents.filter { machines[$0]?.joinStatus?.preference == .server }
        return bestServer(among: configured.isEmpty ? agents : configured, joining: servers)
    }

    package var serverNodes: [NodeID] { members.compactMap(\.node) }

    private var promotionStep: ScalingStep? {
        guard members.count < serverLimit else { return nil }
        let agents = promotableAgents
        guard let next = promotions(1, among: agents.filter(followsTarget)).first else {
            return agents.isEmpty ? nil : .waiting(.unconfirmed(agents.map(named)))
        }
        return agents.contains(next.node)
            ? .change(next) : .waiting(.changingRole([named(next.node)]))
    }

    /// Machines that wait for a server slot come first.
    private func promotions(_ count: Int, among agents: [NodeID]) -> [RoleChange] {
        let present = serverNodes
        let waiting = machines.filter { id, machine in
            machine.presence == .here && machine.mayServe && !present.contains(id)
                && [.noPlace, .becomesServer].contains(machine.joinStatus?.obstacle)
        }
        var added = Array(waiting.keys.sorted().prefix(count))
        while added.count < count {
            let servers = present + added
            let remaining = agents.filter { !servers.contains($0) }
            guard let next = nextServer(among: remaining, joining: servers) else { break }
            added.append(next)
        }
        return added.map { RoleChange($0, to: .server) }
    }

    /// Removes metered and unwilling servers first, then the worst-placed, and then the last by hostname.
    private func demotions(_ count: Int) -> [RoleChange] {
        let map = siteMap
        var servers = serverNodes.sorted { (hostname($0), $0) > (hostname($1), $1) }
        var changes: [RoleChange] = []
        while changes.count < count {
            let remaining = servers
            func rank(_ node: NodeID) -> (Int, PlacementCost) {
                let cost = map.cost(of: remaining.filter { $0 != node })
                let isUnfit = siteFacts[node].map { $0.isUnsuitable || !$0.acceptsServerRole }
                return (isUnfit == true ? 0 : 1, cost)
            }
            guard let next = remaining.filter(mayBecomeAgent).min(by: { rank($0) < rank($1) })
            else { break }
            servers.removeAll { $0 == next }
            changes.append(RoleChange(next, to: .agent))
        }
        return changes
    }

    private func mayBecomeAgent(_ node: NodeID) -> Bool {
        siteFacts[node]?.preference != .server && machines[node]?.isListedAsAgent != false
    }

    var machinesChangingRole: [NodeID] {
        let listed = serverNodes
        return machines.filter { id, machine in
            // A member list lags behind what a new server reports.
            let isUnlisted = machine.role == .server && machine.isReady && !listed.contains(id)
            return machine.presence == .here && machine.mayServe
                && (isUnlisted || scalingFacts[id]?.isChangingRole == true
                    || machine.joinStatus?.obstacle == .becomesServer)
        }.keys.sorted()
    }
}
