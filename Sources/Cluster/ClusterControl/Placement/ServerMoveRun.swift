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

    mutating func advanceMove(mesh: MeshView, _ roster: Roster, _ context: inout ClusterContext) {
        let members = members(in: mesh)
        guard let (node, role) = move?.advance(members: members, roster, at: context.now.boot)
        else {
            return
        }
        if node == mesh.configuration.node {
            _ = changeRole(
                to: role, for: node, mesh: mesh, roster, at: context.now, random: &context.random)
        } else {
            context.act(.send(to: node, JoinMessage.changeRole(role).encoded))
        }
    }

    /// Handles a request for another role, which only a voting server may make.
    mutating func changeRole(
        to role: DatastoreRole, for sender: NodeID, mesh: MeshView, _ roster: Roster, at now: Now,
        random: inout SeededGenerator
    ) -> ClusterDropReason? {
        let members = members(in: mesh)
        let servers = members.votingServers
        guard servers.contains(sender),
            mesh.configuration.role != (role == .server ? .agent : .server)
        else { return .unexpected }
        if role == .server, stage.role != .server { sponsor = sender }
        guard case .running(let cluster, let current) = stage, current != role,
            pending?.command.isProbe ?? true, roster.obstacle(to: .changeRole) == nil
        else { return nil }
        let reason = "an operator ran `cluster move` on \(members.hostname(sender))"
        if role == .server {
            enter(.archivingData(generation: cluster.generation, .order(reason)), at: now)
        } else {
            beginDemotion(because: reason, mesh: mesh, at: now, random: &random)
        }
        return nil
    }

    /// Makes this server rejoin as an agent, if the cluster has too many servers.
    mutating func beginDemotion(
        because reason: String, mesh: MeshView, at now: Now, random: inout SeededGenerator
    ) {
        guard case .running(let cluster, .server) = stage,
            members(in: mesh).votingServers.count > mesh.wantedServers
        else { return }
        // The member keeps running until its removal, so that it can hand over the leadership.
        let departure = LeaveAttempt(
            cluster: cluster, role: .server, nonce: random.bytes(JoinMessage.nonceCount),
            rejoinGrounds: .order(reason))
        enter(.leaving(departure), at: now)
    }
}

extension ClusterCoordinator {
    /// The last `cluster move` on this node.
    package var serverMove: ServerMoveRun? { lifecycle.move }

    package func siteFact(of node: NodeID) -> SiteFact? { mesh.siteFacts[node] }

    /// Whether `node` is reachable and reports that it works as an agent.
    package func isReadyAgent(_ node: NodeID) -> Bool {
        lifecycle.members(in: mesh).isReadyAgent(node)
    }
}
