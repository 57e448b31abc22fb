import HTTPAPI
import Ledger
import MeshBase
import MeshNode
import Runtime

/// Lists the ledger's live entries, sorted by bucket, key and owner: all, those of one bucket, or those
/// of one key.
package struct ListEntries: NodeOperation {
    package static let route: Route = "GET /v1/ledger[/BUCKET[/KEY]]"
    package static let returnsData: Bool = true

    /// The optional bucket and key.
    private let path: [String]

    package init(bucket: String? = nil, key: String? = nil) {
        path = [bucket, key].compactMap { $0 }
    }

    package init(_ arguments: Arguments) { path = arguments.path }
    package var arguments: Arguments { Arguments(path: path) }

    package func perform(on node: RunningNode) async throws(APIError) -> [LedgerEntryModel] {
        let entries = await node.runtime.entries(at: path)
        guard path.count < 2 || !entries.isEmpty else {
            throw APIError(
                .notFound, "no entry \(path.joined(separator: "/"))",
                fix: "run `edgevpn-swift ledger get` without a key to list entries")
        }
        return entries
    }
}

/// One live entry of the ledger.
package struct LedgerEntryModel: Codable, Hashable, Sendable {
    package var bucket: String
    package var key: String
    /// The writer's node id.
    package var owner: String
    package var version: UInt64
    /// The value, when it is UTF-8 text.
    package var value: String?
    /// The value in standard base64, when it is not text.
    package var valueBase64: String?

    init(_ entry: LedgerEntry) {
        bucket = entry.bucket
        key = entry.key
        owner = "\(entry.owner)"
        version = entry.version
        value = String(validating: entry.value, as: UTF8.self)
        valueBase64 = value == nil ? entry.value.base64 : nil
    }
}

extension NodeRuntime {
    /// - Parameter path: the optional bucket and key.
    func entries(at path: [String]) -> [LedgerEntryModel] {
        ledgerEntries(bucket: path.first).filter { path.count < 2 || $0.key == path[1] }
            .map(LedgerEntryModel.init)
    }
}
