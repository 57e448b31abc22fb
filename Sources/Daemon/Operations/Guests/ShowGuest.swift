import HTTPAPI
import MeshNode

/// Shows the settings that a guest needs to connect through this node or another member.
package struct ShowGuest: NodeOperation {
    package static let route: Route = "GET /v1/guests/NAME[/MEMBER]"

    private let path: [String]

    package init(_ name: String, via member: String? = nil) {
        path = [name, member].compactMap { $0 }
    }

    package init(_ arguments: Arguments) { path = arguments.path }
    package var arguments: Arguments { Arguments(path: path) }

    package func perform(on node: RunningNode) async throws(APIError) -> GuestAccessModel {
        let name = path[0].lowercased()
        guard let guest = await node.runtime.status().guests.first(where: { $0.name == name })
        else { throw APIError(.missing(path[0])) }
        return try await node.guestAccess(guest, via: path.dropFirst().first)
    }
}
