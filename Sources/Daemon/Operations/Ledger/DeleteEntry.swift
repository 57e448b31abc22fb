import HTTPAPI
import Ledger
import MeshNode

/// Deletes this node's entry. Other owners' entries with the same key remain.
package struct DeleteEntry: NodeOperation {
    package static let route: Route = "DELETE /v1/ledger/BUCKET/KEY"

    let bucket: String
    let key: String

    package init(bucket: String, key: String) {
        self.bucket = bucket
        self.key = key
    }

    package init(_ arguments: Arguments) {
        self.init(bucket: arguments.path[0], key: arguments.path[1])
    }

    package var arguments: Arguments { Arguments(path: [bucket, key]) }

    package func perform(on node: RunningNode) async throws(APIError) -> EmptyAnswer {
        try requireUserWritable(into: bucket)
        guard await node.ownEntry(bucket, key) != nil else {
            throw APIError(
                .notFound, "this node has no entry \(bucket)/\(key)",
                fix: "run `edgevpn-swift ledger get` to list entries; only an entry's owner "
                    + "can delete it")
        }
        try await node.write { state throws(LedgerWriteError) in
            try state.records.delete(bucket: bucket, key: key, &state.context)
        } refusing: {
            APIError($0)
        }
        return EmptyAnswer()
    }
}
