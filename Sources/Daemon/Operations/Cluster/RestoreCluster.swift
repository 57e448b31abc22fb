import ClusterControl
import ClusterModel
import HTTPAPI
import MeshNode
import Runtime

/// Starts restoring the datastore; ``ShowRestore`` reports the progress. A request is rejected before
/// anything is stopped.
package struct RestoreCluster: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/restore"

    /// An absolute path on the node's machine; absent to use the current data.
    let snapshot: String?
    /// Servers that are stopped or lost, by host name or by their name in the datastore.
    let without: [String]
    /// Whether a snapshot of another etcd cluster is accepted; absent means no.
    let allowForeign: Bool?
    /// Whether to run only the checks.
    let dryRun: Bool?

    package init(snapshot: String?, without: [String], allowForeign: Bool, dryRun: Bool = false) {
        self.dryRun = dryRun ? true : nil
        self.snapshot = snapshot
        self.without = without
        self.allowForeign = allowForeign
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ProgressModel {
        guard let maintenance = node.maintenance else { throw APIError(.notRestorable) }
        await node.refreshRoster()
        let listed = await node.runtime.read { node in
            without.map { node.cluster.listedName(for: $0, node.machines) }
        }
        var command = RestoreCommand(
            snapshot: snapshot, without: listed, allowsForeign: allowForeign ?? false)
        command.isDryRun = dryRun ?? false
        try await maintenance.submit(.restore(command))
        return await ShowRestore().perform(on: node)
    }
}

package struct ShowRestore: NodeOperation {
    package static let route: Route = "GET /v1/cluster/restore"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> ProgressModel {
        ProgressModel(await node.runtime.read { $0.cluster.maintenance.restore?.progress })
    }
}

/// The progress of a long-running cluster operation.
package struct ProgressModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// No operation has started since the node started.
        case none
        case running, done, failed
    }

    package var state: State
    /// Human-readable descriptions of the completed steps, in order.
    package var steps: [String] = []
    /// Why it failed.
    package var problem: String?
    /// What it waits for now.
    package var waitingFor: String?
    /// One sentence for each pod that stops instead of moving. Only the first response has it.
    package var effects: [String]?

    package init(
        state: State, steps: [String] = [], problem: String? = nil, waitingFor: String? = nil
    ) {
        self.state = state
        self.steps = steps
        self.problem = problem
        self.waitingFor = waitingFor
    }
}

extension ProgressModel {
    init(_ progress: MaintenanceProgress?) {
        let steps = progress?.steps ?? []
        switch progress?.state {
        case nil: self.init(state: .none)
        case .running: self.init(state: .running, steps: steps, waitingFor: progress?.waitingFor)
        case .done: self.init(state: .done, steps: steps)
        case .failed(let reason): self.init(state: .failed, steps: steps, problem: reason)
        }
    }
}
