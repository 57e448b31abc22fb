import HTTPAPI
import MeshNode

/// Deletes this node's records for a name, and responds with them.
package struct DeleteRecords: NodeOperation {
    package static let route: Route = "DELETE /v1/names/records/NAME[/TYPE[/DATA]]"

    /// The name, optionally followed by the type and the data.
    private let path: [String]

    package init(_ name: String, type: String? = nil, data: String? = nil) {
        path = [name, type, data].compactMap { $0 }
    }

    package init(_ arguments: Arguments) { path = arguments.path }
    package var arguments: Arguments { Arguments(path: path) }

    package func perform(on node: RunningNode) async throws(APIError) -> [NameRecordModel] {
        try await node.write { state throws(NameProblem) in
            try state.records.deleteNameRecords(
                path[0], type: path.dropFirst().first, data: path.dropFirst(2).first, &state.context
            )
        } refusing: {
            APIError($0, zone: node.zone)
        }.map(NameRecordModel.init)
    }
}
