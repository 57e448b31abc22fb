import LinuxIO
import ClusterControl
import ClusterModel
import HTTPAPI
import MeshNode
import Runtime

/// Starts upgrading K3s on all machines; ``ShowUpgrade`` reports the progress. A request is
/// rejected before anything changes.
package struct UpgradeCluster: NodeOperation, Codable {
    package static let route: Route = "POST /v1/cluster/upgrade"

    /// An absolute path, the same on every machine.
    let file: String
    /// Whether to allow a version change that Kubernetes does not support.
    let anyVersion: Bool

    package init(file: String, anyVersion: Bool) {
        self.file = file
        self.anyVersion = anyVersion
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ProgressModel {
        guard let maintenance = node.maintenance else { throw APIError(.notK3s) }
        let roster = await node.runtime.read { $0.roster(at: SystemClock.boot()) }
        try await node.requireWriteAccess(
            toClusterMachines: roster.members.map(\.name) + roster.agents.map(\.name))
        await node.refreshRoster()
        try await maintenance.submit(
            .upgrade(UpgradeCommand(file: file, allowsAnyVersion: anyVersion)))
        return await ShowUpgrade().perform(on: node)
    }
}

package struct ShowUpgrade: NodeOperation {
    package static let route: Route = "GET /v1/cluster/upgrade"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> ProgressModel {
        ProgressModel(await node.runtime.read { $0.cluster.maintenance.upgrade?.progress })
    }
}
