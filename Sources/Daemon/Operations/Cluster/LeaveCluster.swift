import ClusterPlan
import HTTPAPI
import MeshNode

/// Starts removing this machine from the datastore permanently.
package struct LeaveCluster: NodeOperation {
    package static let route: Route = "POST /v1/cluster/leave"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        try await node.runtime.perform { state throws(APIError) in try Self.apply(to: &state) }
        return await ShowCluster().perform(on: node)
    }

    static func apply(to node: inout MeshNode.Node) throws(APIError) {
        do throws(ClusterLeaveError) {
            try node.cluster.leave(&node.context)
        } catch {
            throw APIError(.refused, error.text, fix: error.fix)
        }
    }
}
