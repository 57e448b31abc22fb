import ClusterModel
import HTTPAPI

/// Starts to replace this machine's datastore data with a copy from the other servers, or cancels
/// a pending leave.
package struct RejoinCluster: NodeOperation {
    package static let route: Route = "POST /v1/cluster/rejoin"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        // The other servers would remove this one, which could then not store their data.
        try await node.requireStateSaved()
        await node.refreshRoster()
        do throws(Obstacle) {
            try await node.runtime.perform { state throws(Obstacle) in
                try state.rejoinCluster()
            }
        } catch {
            throw APIError(.refused, error.text, fix: "\(error.remedy.text); nothing was changed")
        }
        return await ShowCluster().perform(on: node)
    }
}
