import ClusterModel
import HTTPAPI
import LinuxIO
import MeshNode

/// Starts to move the server role to other machines; ``ShowServerMove`` reports the progress.
package struct MoveServers: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/move"

    /// The servers that become agents, by hostname.
    let from: [String]
    /// As many agents, which become servers.
    let to: [String]

    package init(from: [String], to: [String]) {
        self.from = from
        self.to = to
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ProgressModel {
        guard !from.isEmpty, from.count == to.count else {
            throw APIError(
                .invalid, "from and to must list the same number of machines, and at least one",
                fix: "specify one agent for each server")
        }
        try await node.requireWriteAccess(toClusterMachines: from + to)
        await node.refreshRoster()
        let names = zip(from, to).map { (from: $0, to: $1) }
        do throws(ServerMoveError) {
            try await node.runtime.perform { state throws(ServerMoveError) in
                try state.cluster.moveServers(names, state.machines, &state.context)
            }
        } catch {
            let kind: APIError.Kind =
                switch error {
                case .blocked(let obstacle): obstacle.isFailure ? .unavailable : .refused
                case .unknown: .notFound
                case .repeated: .invalid
                case .inProgress, .extraServer, .notServer, .notAgent,
                    .fixedRole,
                    .denied:
                    .refused
                }
            throw APIError(kind, error.text, fix: error.fix)
        }
        let moves = await node.runtime.read { $0.cluster.coordinator.serverMove?.moves ?? [] }
        var progress = await ShowServerMove().perform(on: node)
        let pods = await node.strandedPods(on: moves.flatMap { [$0.to, $0.from] })
        progress.effects = pods.isEmpty ? nil : pods
        return progress
    }
}

package struct ShowServerMove: NodeOperation {
    package static let route: Route = "GET /v1/cluster/move"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> ProgressModel {
        let run = await node.runtime.read { $0.cluster.serverMove(at: SystemClock.boot()) }
        guard let run else { return ProgressModel(state: .none) }
        return switch run.state {
        case .running: ProgressModel(state: .running, steps: run.steps, waitingFor: run.waitingFor)
        case .done: ProgressModel(state: .done, steps: run.steps)
        case .failed(let problem): ProgressModel(state: .failed, steps: run.steps, problem: problem)
        }
    }
}

/// A group of machines that can fail together.
package struct SiteModel: Codable, Hashable, Sendable {
    /// The value of `--site`, or `site-` and the first hostname at an inferred site.
    package var name: String
    /// The machines' node IDs, sorted.
    package var machines: [String]

    static func list(_ report: PlacementReport) -> [SiteModel] {
        Dictionary(grouping: report.sites, by: \.value)
            .map { SiteModel(name: $0.key, machines: $0.value.map { "\($0.key)" }.sorted()) }
            .sorted { $0.name < $1.name }
    }
}
