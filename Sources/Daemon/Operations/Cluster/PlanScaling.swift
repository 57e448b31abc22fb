import AdminLog
import ClusterModel
import HTTPAPI
import LinuxIO
import MeshBase
import MeshNode

/// Shows what `cluster scale` would change, and how far it has got. The change itself is an entry of
/// the admin log.
package struct PlanScaling: NodeOperation {
    package static let route: Route = "GET /v1/cluster/scale"

    /// `nil` for the number that is in force.
    private let servers: Int?

    package init(servers: Int?) { self.servers = servers }

    package init(_ arguments: Arguments) throws(APIError) {
        servers = try arguments.numbers(["servers"])["servers"].map { Int(clamping: $0) }
        guard servers.map(ServerCount.allowed.contains) != false else {
            throw APIError(.invalid, "invalid number of servers", fix: "use 1, 3 or 5")
        }
    }

    package var arguments: Arguments { Arguments(query: servers.map { "servers=\($0)" } ?? "") }

    package struct Answer: Codable, Hashable, Sendable {
        package var plan: ScalingPlanModel
        /// Why the cluster cannot get the requested number of servers.
        package var refusal: ScalingObstacleModel?
        /// Why no role may change at present.
        package var serverProblem: ScalingObstacleModel?
        /// Always empty.
        package var outdated: [String] = []
        /// Whether the cluster has yet to reach the number of the last `cluster scale`.
        package var isScaling: Bool
        /// Whether the cluster has that number, or as many servers as its machines allow.
        package var isSettled: Bool
        /// What the next role change waits for.
        package var waitingFor: ScalingObstacleModel?
    }

    package func perform(on node: RunningNode) async -> Answer {
        // A command that only follows the progress must not wait for a server that has failed.
        let current = await node.runtime.read { $0.cluster.coordinator.wantedServers }
        let isNew = servers ?? current != current
        if isNew { await node.refreshRoster() }
        let health = await node.runtime.read { $0.roster(at: SystemClock.boot()) }
        let count = servers ?? health.serverLimit
        let obstacle = health.obstacle(to: .scale(to: count))
        let isRefused = obstacle?.isFinal == true
        let step = health.isScaling ? health.scalingStep : .done
        var answer = Answer(
            plan: ScalingPlanModel(health, servers: count),
            refusal: isRefused ? obstacle.map(ScalingObstacleModel.init) : nil,
            serverProblem: isRefused ? nil : obstacle.map(ScalingObstacleModel.init),
            isScaling: health.isScaling,
            isSettled: step == .done)
        if case .waiting(let obstacle) = step { answer.waitingFor = ScalingObstacleModel(obstacle) }
        if let reason = ChangePlan(health).roleChangeReason {
            answer.waitingFor = ScalingObstacleModel(
                text: reason, fix: "run `edgevpn-swift doctor`")
        }
        let pods =
            isNew ? await node.strandedPods(on: health.roleChanges(toReach: count).map(\.node)) : []
        answer.plan.pods = pods.isEmpty ? nil : pods
        return answer
    }
}

/// The role changes that lead to another number of servers.
package struct ScalingPlanModel: Codable, Hashable, Sendable {
    package struct Change: Codable, Hashable, Sendable {
        package var id: String
        package var hostname: String
        /// `server` or `agent`.
        package var role: String
    }

    /// The number of servers that is in force, and the requested number.
    package var before: Int
    package var after: Int
    /// The hostnames of the present voting servers, sorted.
    package var servers: [String]
    /// In order.
    package var changes: [Change]
    /// The number of servers after the changes. It is below `after` if machines are missing.
    package var reachable: Int
    /// One sentence for each pod that stops instead of moving; absent if there is none.
    package var pods: [String]?

    package init(_ health: Roster, servers count: Int) {
        let steps = health.roleChanges(toReach: count)
        before = health.serverLimit
        after = count
        servers = health.voters.map { $0.node.map(health.hostname) ?? $0.name }.sorted()
        changes = steps.map {
            Change(id: "\($0.node)", hostname: health.hostname($0.node), role: "\($0.role)")
        }
        reachable = min(count, health.members.count + steps.count)
    }
}

/// Why no machine changes its role.
package struct ScalingObstacleModel: Codable, Hashable, Sendable {
    package var text: String
    package var fix: String
}

extension ScalingObstacleModel {
    init(_ obstacle: Obstacle) {
        text = obstacle.text
        fix = obstacle.remedy.text
    }
}
