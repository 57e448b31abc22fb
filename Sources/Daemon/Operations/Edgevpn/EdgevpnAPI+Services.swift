import DNS
import HTTPAPI
import MeshNode
import Runtime

extension EdgevpnAPI {
    package struct ListServices: NodeOperation {
        package static let route: Route = "GET /api/services"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [Service] {
            await node.edgevpnServices()
        }
    }

    package struct ListFiles: NodeOperation {
        package static let route: Route = "GET /api/files"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [Service] {
            await node.announcements(in: "files")
        }
    }

    package struct ListUsers: NodeOperation {
        package static let route: Route = "GET /api/users"

        package init(_ arguments: Arguments) {}

        package func perform(on node: RunningNode) async -> [User] {
            await node.runtime.entries(at: ["users"]).map {
                User(id: $0.owner, timestamp: $0.value ?? "")
            }
        }
    }

    /// A service or a file.
    package struct Service: Codable, Hashable, Sendable {
        var id: String
        var name: String

        enum CodingKeys: String, CodingKey {
            case id = "PeerID"
            case name = "Name"
        }
    }

    package struct User: Codable, Hashable, Sendable {
        var id: String
        var timestamp: String

        enum CodingKeys: String, CodingKey {
            case id = "PeerID"
            case timestamp = "Timestamp"
        }
    }
}

extension RunningNode {
    func announcements(in bucket: String) async -> [EdgevpnAPI.Service] {
        await runtime.entries(at: [bucket]).map { EdgevpnAPI.Service(id: $0.owner, name: $0.key) }
    }

    /// The bucket `services`, and the services that `dns service add` advertises.
    func edgevpnServices() async -> [EdgevpnAPI.Service] {
        let advertised = await runtime.read(\.records.nameRecords).filter {
            $0.record.data.type == .srv
        }
        .map { EdgevpnAPI.Service(id: "\($0.author)", name: $0.name) }
        var seen: Set<EdgevpnAPI.Service> = []
        return await (announcements(in: "services") + advertised).filter {
            seen.insert($0).inserted
        }
    }
}
