import ClusterModel
import MeshBase

/// Runs `cluster move` on a server. For each move:
///
/// 1. This server asks the agent to rejoin, and admits it as an extra server.
/// 2. Once all servers are ready, it asks the previous server to leave.
/// 3. That machine rejoins, finds all slots in use, and becomes an agent.
///
/// The cluster never has fewer servers than its target. The run is not stored, so no role changes
/// after a restart unless the operator repeats the command.
package struct ServerMoveRun: Hashable, Sendable {
    package enum State: Hashable, Sendable {
        case running
        case done(at: BootInstant)
        case failed(String)
    }

    private enum Phase { case adding, removing, rejoining }

    package let moves: [ServerMove]
    package var state: State = .running
    /// Progress messages, in order.
    package var steps: [String] = []
    package private(set) var waitingFor: String?
    private var finished: Int = 0
    private var phase: Phase = .adding
    private var phaseStart: BootInstant
    private var due: BootInstant

    /// Enough for a slow first start of Kubernetes.
    private static let phaseLimit: Duration = .seconds(600)

    init(_ moves: [ServerMove], at now: BootInstant) {
        self.moves = moves
        phaseStart = now
        due = now
    }

    var deadline: BootInstant? { state == .running ? due : nil }

    /// The machine that may join although all server slots are in use.
    var extraServer: NodeID? {
        state == .running && phase == .adding ? moves.dropFirst(finished).first?.to : nil
    }

    /// Returns the role to request from a machine, which may be this one; `nil` if none is due.
    mutating func advance(members: MemberView, _ roster: Roster, at now: BootInstant) -> (
        NodeID, DatastoreRole
    )? {
        due = now + ClusterTiming.requestInterval
        let (servers, isReady) = (members.votingServers, roster.obstacle(to: .changeRole) == nil)
        let plan = ChangePlan(roster)
        waitingFor = plan.roleChangeReason ?? roster.obstacle(to: .changeRole)?.text
        // Other changes and a drain can take any time, and show their reason.
        if plan.entries.contains(where: {
            $0.turn.change.changesRole && [.queued, .draining].contains($0.turn.phase)
        }) {
            phaseStart = now
        }
        while let move = moves.dropFirst(finished).first {
            let (from, to) = (members.hostname(move.from), members.hostname(move.to))
            switch phase {
            case .adding where servers.contains(move.to) && isReady:
                enter(.removing, "\(to) is a server", at: now)
            case .adding:
                let hasSlot = isReady && servers.count <= members.mesh.wantedServers
                return mayWait(for: "\(to) to become a server", at: now) && hasSlot
                    ? (move.to, .server) : nil
            case .removing where !servers.contains(move.from) && servers.contains(move.to):
                enter(.rejoining, "\(from) is no longer a server", at: now)
            case .removing:
                return mayWait(for: "the removal of \(from)", at: now) && isReady
                    ? (move.from, .agent) : nil
            case .rejoining where members.isReadyAgent(move.from):
                enter(.adding, "\(from) is an agent", at: now)
                finished += 1
            case .rejoining:
                _ = mayWait(for: "\(from) to rejoin as an agent", at: now)
                return nil
            }
        }
        waitingFor = nil
        state = .done(at: now)
        return nil
    }

    private mutating func enter(_ next: Phase, _ step: String, at now: BootInstant) {
        steps.append(step)
        phase = next
        phaseStart = now
    }

    /// Fails the run if the phase has taken too long.
    private mutating func mayWait(for goal: String, at now: BootInstant) -> Bool {
        if now - phaseStart >= Self.phaseLimit { state = .failed("timed out waiting for \(goal)") }
        return state == .running
    }
}

extension Lifecycle {
    mutating func beginMoves(
        _ moves: [ServerMove], mesh: MeshView, _ roster: Roster, at now: BootInstant
    )
        throws(ServerMoveError)
    {
        guard move?.state != .running else { throw .inProgress }
        move = ServerMoveRun(try members(in: mesh).validate(moves, roster), at: now)
    }

}

extension ClusterCoordinator {
    mutating func advanceMove(_ context: inout ClusterContext) {
        let (now, view) = (context.now.boot, members)
        let current = roster(at: now)
        guard let (node, role) = lifecycle.move?.advance(members: view, current, at: now) else {
            return
        }
        if node == configuration.node {
            _ = requestRole(role, from: node, at: now)
        } else {
            context.act(.send(to: node, JoinMessage.changeRole(role).encoded))
        }
    }

    /// The last `cluster move` on this node.
    package var serverMove: ServerMoveRun? { lifecycle.move }

    package func siteFact(of node: NodeID) -> SiteFact? { mesh.siteFacts[node] }

    /// Whether `node` is reachable and reports that it works as an agent.
    package func isReadyAgent(_ node: NodeID) -> Bool {
        lifecycle.members(in: mesh).isReadyAgent(node)
    }
}
