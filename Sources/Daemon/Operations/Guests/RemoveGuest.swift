import HTTPAPI
import MeshNode

/// Removes a guest that any node added. Each member rejects the guest as soon as it receives the
/// removal.
package struct RemoveGuest: NodeOperation {
    package static let route: Route = "DELETE /v1/guests/NAME"

    private let name: String

    package init(_ name: String) { self.name = name }
    package init(_ arguments: Arguments) { name = arguments.path[0] }
    package var arguments: Arguments { Arguments(path: [name]) }

    package func perform(on node: RunningNode) async throws(APIError) -> GuestModel {
        let guest = try await node.write { state throws(GuestProblem) in
            try state.removeGuest(name)
        } refusing: {
            APIError($0)
        }
        return GuestModel(guest, names: await node.runtime.status().names)
    }
}
