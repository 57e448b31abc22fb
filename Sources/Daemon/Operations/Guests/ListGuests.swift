import HTTPAPI
import MeshNode

/// Lists the devices that are no members and may come in, by name.
package struct ListGuests: NodeOperation {
    package static let route: Route = "GET /v1/guests"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [GuestModel] {
        let status = await node.runtime.status()
        return status.guests.map { GuestModel($0, names: status.names) }
    }
}
