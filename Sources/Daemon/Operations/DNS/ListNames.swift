import DNS
import HTTPAPI
import MeshNode
import NetAddress

/// Lists the nodes' DNS names, sorted.
package struct ListNames: NodeOperation {
    package static let route: Route = "GET /v1/names"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [NameModel] {
        let status = await node.runtime.status()
        let ids = [status.id] + status.peers.map(\.id)
        let withoutIPv6 = await node.runtime.read { state in
            let machines = state.machines
            return Set(ids.filter { machines.facts(of: $0).lacksIPv6 })
        }
        let own = NameModel(
            status.hostname, [status.ipv4, withoutIPv6.contains(status.id) ? nil : status.ipv6],
            id: "\(status.id)", in: node.zone)
        let others = status.peers.compactMap { peer in
            peer.hostname.map {
                NameModel(
                    $0, [peer.ipv4, withoutIPv6.contains(peer.id) ? nil : peer.ipv6],
                    id: "\(peer.id)", in: node.zone)
            }
        }
        let zone = await node.runtime.read { $0.names }
        let served = others.filter { zone.owner(ofName: $0.name) == nil }
        return ([own] + served).sorted { ($0.name, $0.id ?? "") < ($1.name, $1.id ?? "") }
    }
}

/// A node's DNS name in the mesh's zone.
package struct NameModel: Codable, Hashable, Sendable {
    /// Fully qualified, without the trailing dot.
    package var name: String
    package var addresses: [String]
    /// The owner's node id.
    package var id: String?

    init(_ hostname: String, _ addresses: [IPAddress?], id: String, in zone: String) {
        name = "\(hostname).\(zone)"
        self.addresses = addresses.compactMap { $0 }.map { "\($0)" }
        self.id = id
    }
}
