import HTTPAPI
import MeshNode

/// Publishes a DNS record from this node, and persists it before responding.
package struct PublishRecord: NodeOperation, Codable {
    package static let route: Route = "POST /v1/names/records"

    let name: String
    let type: String
    /// In presentation format.
    let data: String
    /// Seconds, 0...86,400; absent means 20.
    let ttl: UInt32?

    package init(name: String, type: String, data: String, ttl: UInt32? = nil) {
        self.name = name
        self.type = type
        self.data = data
        self.ttl = ttl
    }

    /// - Returns: all records that this node publishes for the name.
    package func perform(on node: RunningNode) async throws(APIError) -> [NameRecordModel] {
        let records = try await node.write { state throws(NameProblem) in
            try state.publish(name: name, type: type, data: data, ttl: ttl)
        } refusing: {
            APIError($0, zone: node.zone)
        }
        return await node.models(of: records)
    }
}
