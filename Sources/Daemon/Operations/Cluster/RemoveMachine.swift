import ClusterControl
import HTTPAPI
import MeshNode

/// Requests the removal of a failed machine from the datastore. The request is idempotent, and the
/// removal is complete when the machine is no longer found.
package struct RemoveMachine: NodeOperation {
    package static let route: Route = "DELETE /v1/cluster/machines/NAME"

    /// The machine's name in the datastore, or in the mesh.
    let machine: String

    package init(_ machine: String) { self.machine = machine }
    package init(_ arguments: Arguments) { machine = arguments.path[0] }
    package var arguments: Arguments { Arguments(path: [machine]) }

    package struct Answer: Codable, Hashable, Sendable {
        /// The machine's name in the datastore.
        package var name: String
    }

    package func perform(on node: RunningNode) async throws(APIError) -> Answer {
        try await node.requireWriteAccess(toClusterMachines: [machine])
        await node.refreshRoster()
        return Answer(
            name: try await node.runtime.perform { state throws(APIError) in try apply(to: &state) }
        )
    }

    /// - Returns: the machine's name in the datastore.
    func apply(to node: inout MeshNode.Node) throws(APIError) -> String {
        let listed = node.cluster.listedName(for: machine, node.machines)
        do throws(ClusterRemoveError) {
            return try node.cluster.remove(listed, &node.context)
        } catch {
            let (kind, fix): (APIError.Kind, String) =
                switch error {
                case .blocked(let obstacle):
                    (obstacle.isFailure ? .unavailable : .refused, obstacle.remedy.text)
                case .unknown:
                    (.notFound, "run `edgevpn-swift cluster status` to list the machines")
                case .ambiguous: (.invalid, "use the full name")
                case .itself: (.refused, "run `edgevpn-swift cluster leave`")
                }
            throw APIError(kind, error.text, fix: fix)
        }
    }
}
