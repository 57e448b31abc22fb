import HTTPAPI
import MeshNode

/// Lists the guests, sorted by name.
package struct ListGuests: NodeOperation {
    package static let route: Route = "GET /v1/guests"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [GuestModel] {
        let status = await node.runtime.status()
        return status.guests.map { GuestModel($0, names: status.names) }
    }
}
