import ClusterModel
import HTTPAPI
import MeshNode

/// Starts removing this machine from the datastore permanently.
package struct LeaveCluster: NodeOperation {
    package static let route: Route = "POST /v1/cluster/leave"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> ClusterStatusModel {
        await node.refreshRoster()
        try await node.runtime.perform { state throws(APIError) in try Self.apply(to: &state) }
        return await ShowCluster().perform(on: node)
    }

    static func apply(to node: inout MeshNode.Node) throws(APIError) {
        do throws(Obstacle) {
            try node.cluster.leave(&node.context)
        } catch {
            throw APIError(error)
        }
    }
}
