import ClusterPlan
import HTTPAPI

/// Starts removing this machine from the datastore permanently.
package struct LeaveCluster: NodeOperation {
    package static let route: Route = "POST /v1/cluster/leave"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        do throws(ClusterLeaveError) {
            try await node.runtime.perform { state throws(ClusterLeaveError) in
                try state.cluster.leave(&state.context)
            }
        } catch {
            throw APIError(.refused, error.text, fix: error.fix)
        }
        return await ShowCluster().perform(on: node)
    }
}
