import MeshBase

/// The order of the planned changes, which every node derives from the roster.
///
/// The servers grant the ``next`` turn, and its machine begins once all working servers have. Any
/// two majorities of them share a server, which grants one turn at a time.
package struct ChangePlan: Sendable {
    package struct Entry: Hashable, Sendable {
        package let node: NodeID
        package let turn: Turn

        package init(node: NodeID, turn: Turn) {
            self.node = node
            self.turn = turn
        }
    }

    let roster: Roster
    /// The changes under way, then the others by ticket.
    package let entries: [Entry]
    /// The entries that have begun, including those that have stalled.
    private let begun: [Entry]
    private let joining: [NodeID]
    private let successor: NodeID?

    package init(_ roster: Roster) {
        self.roster = roster
        // Any member can publish a turn. A machine that changes its role is listed nowhere for a while.
        let servers = roster.serverNodes
        let granted = servers.compactMap { roster.turns[$0]?.grant?.node }
        let known = Set(servers + roster.agents.map(\.node) + granted + [roster.node])
        func rank(_ entry: Entry) -> (Int, UInt32, NodeID) {
            (entry.turn.phase == .queued ? 1 : 0, entry.turn.ticket, entry.node)
        }
        entries = roster.turns.compactMap { node, fact in
            fact.turn.map { Entry(node: node, turn: $0) }
        }
        .filter { known.contains($0.node) && roster.machines[$0.node] != nil }
        .sorted { rank($0) < rank($1) }
        begun = entries.filter { $0.turn.phase != .queued }
        joining = roster.machinesChangingRole
        if case .promotionCandidate(let agent) = roster.agentPromotion {
            successor = agent
        } else {
            successor = nil
        }
    }

    /// The turn that the servers grant if they have granted none.
    package var next: Entry? {
        entries.first {
            $0.turn.change != .external
                && ($0.turn.isUnderWay && isInForce($0)
                    || $0.turn.phase == .queued && obstacle(to: $0.turn.change, on: $0.node) == nil)
        }
    }

    package var nextTicket: UInt32 {
        min(entries.map(\.turn.ticket).max() ?? 0, .max - 1) + 1
    }

    /// Whether a server must keep its grant.
    package func isOpen(_ grant: TurnFact.Grant) -> Bool {
        guard let turn = roster.turns[grant.node]?.turn else { return false }
        return turn.number == grant.number && !turn.isStalled
            && isInForce(Entry(node: grant.node, turn: turn))
    }

    /// The server that takes a snapshot before it grants a turn; `nil` if the turn needs none.
    package func snapshotServer(before entry: Entry) -> NodeID? {
        let isServerReboot = entry.turn.change == .reboot && granters.contains(entry.node)
        guard entry.turn.phase == .queued, entry.turn.change.changesRole || isServerReboot else {
            return nil
        }
        return granters.first { $0 != entry.node } ?? granters.first
    }

    /// Why a machine may not begin its turn, or go on from the drain to the change.
    package func obstacle(to entry: Entry) -> Obstacle? {
        if let obstacle = obstacle(to: entry.turn.change, on: entry.node) { return obstacle }
        let grant = TurnFact.Grant(entry.node, number: entry.turn.number)
        let missing = granters.filter { roster.turns[$0]?.grant != grant }
        guard granters.isEmpty || !missing.isEmpty else { return nil }
        if let next, next.node != entry.node { return waiting(for: next) }
        return missing.isEmpty ? nil : .ungranted(missing.map(roster.named))
    }

    /// Whether a server has granted this turn.
    package func hasGrant(_ entry: Entry) -> Bool {
        let grant = TurnFact.Grant(entry.node, number: entry.turn.number)
        return roster.serverNodes.contains { roster.turns[$0]?.grant == grant }
    }

    /// Why the cluster cannot spare a machine for a change.
    package func obstacle(to change: PlannedChange, on node: NodeID) -> Obstacle? {
        let others = begun.filter { $0.node != node }
        if let other = others.first(where: { $0.turn.isUnderWay && isInForce($0) }) {
            return waiting(for: other)
        }
        if change == .reboot, let failed = others.first(where: isUnfinishedReboot) {
            return .rebootUnfinished(roster.named(failed.node))
        }
        guard let machine = roster.machines[node], let role = machine.role,
            machine.state == .working
        else { return .notReady([roster.named(node)]) }
        if roster.isRestoring || roster.isUpgrading && change != .upgrade { return .maintenance }
        if change == .urgentRenewal { return roster.obstacle(to: .restart(role, isUrgent: true)) }
        var changing = joining
        // A missing server is replaced before another one stops.
        let stopsServer = role == .server && [.reboot, .renewal].contains(change)
        if stopsServer, let successor { changing.append(successor) }
        changing.removeAll { $0 == node }
        guard changing.isEmpty else { return .changingRole(changing.map(roster.named)) }
        return roster.obstacle(to: change.changesRole ? .changeRole : .restart(role))
            ?? (stopsServer && roster.members.count == 2 && roster.serverLimit > 2
                ? .noSpareServer(of: roster.serverLimit) : nil)
    }

    /// A server that has begun to shut down still counts as working for a few seconds.
    var obstacleToLeaving: Obstacle? {
        let servers = roster.serverNodes
        guard servers.contains(roster.node) else { return nil }
        return begun.first {
            $0.node != roster.node && $0.turn.phase == .changing && $0.turn.change == .reboot
                && servers.contains($0.node) && roster.machines[$0.node]?.state == .working
        }.map(waiting)
    }

    /// Whether a machine has begun to reboot, and has failed or stayed away.
    func isUnfinishedReboot(_ entry: Entry) -> Bool {
        entry.turn.change == .reboot && entry.turn.phase != .queued
            && (entry.turn.isStalled || !isInForce(entry))
    }

    /// The working servers. Those of 0.6.0 publish no fact, and grant nothing.
    private var granters: [NodeID] {
        roster.serverNodes.filter {
            roster.machines[$0]?.state == .working && roster.turns[$0] != nil
        }
    }

    /// A machine that stays away must not block repairs. If it is a server, the guard counts it as down.
    private func isInForce(_ entry: Entry) -> Bool {
        guard let machine = roster.machines[entry.node] else { return false }
        return machine.presence == .here || machine.wasRecentlyOnline && entry.turn.isUnderWay
    }

    func waiting(for entry: Entry) -> Obstacle {
        .otherChange(roster.named(entry.node), entry.turn.change)
    }
}
