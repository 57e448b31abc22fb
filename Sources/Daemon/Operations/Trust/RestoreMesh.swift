import AdminLog
import Cryptography
import HTTPAPI
import MeshBase
import MeshNode

/// Adds a part of a backup's members, revocations and admin log to what the node knows.
package struct RestoreMesh: NodeOperation, Codable {
    package static let route: Route = "POST /v1/admin-log/restore"

    /// The key to which the backup is encrypted.
    private let owner: String
    /// The entries of the backup's mesh section by name, each in standard base64.
    private let entriesBase64: [String: String]

    /// In base64, a part of this size stays below the API's limit.
    private static let partSize: Int = APIRoutes.adminLogBodyLimit / 2

    /// Splits a backup into requests, in an order in which no entry depends on a later one.
    package static func parts(of backup: MeshBackup) -> [RestoreMesh] {
        let logs = backup.adminLog.batches(of: partSize) { $0.bytes.count }.map {
            MeshBackup(
                owner: backup.owner, adminLog: $0, ledger: [],
                discoverySecret: backup.discoverySecret)
        }
        let ledgers = backup.ledger.batches(of: partSize) { $0.encode().count }.map {
            MeshBackup(owner: backup.owner, adminLog: [], ledger: $0, discoverySecret: nil)
        }
        return (logs + ledgers).map {
            RestoreMesh(owner: "\($0.owner)", entriesBase64: $0.encoded.mapValues(\.base64))
        }
    }

    package func perform(on node: RunningNode) async throws(APIError) -> AdminImportModel {
        let entries = entriesBase64.compactMapValues([UInt8].init(base64:))
        guard let key = Bytes32(hex: owner), entries.count == entriesBase64.count,
            let backup = try? MeshBackup(owner: NodeID(key), decoding: entries)
        else {
            throw APIError(
                .invalid, "the request is not the mesh section of a backup",
                fix: "send the entries as the backup holds them")
        }
        return AdminImportModel(try await node.write { $0.restore(backup) })
    }
}

/// Makes the node present `admit` entries to the members that reject it.
package struct PresentAdmissions: NodeOperation, Codable {
    package static let route: Route = "POST /v1/admin-log/admissions"

    private let entriesBase64: String

    package init(_ entries: [AdminEntry]) {
        entriesBase64 = AdminEntry.encode(batch: entries).base64
    }

    package func perform(on node: RunningNode) async throws(APIError) -> EmptyAnswer {
        let entries = try decodeEntries(entriesBase64)
        try await node.write { $0.present(admissions: entries) }
        return EmptyAnswer()
    }
}

extension Array {
    /// Splits the elements in order, so that no batch but one of a single element exceeds `limit`.
    package func batches(of limit: Int, size: (Element) -> Int) -> [[Element]] {
        var batches: [[Element]] = [[]]
        var used = 0
        for element in self {
            if used > 0, used + size(element) > limit {
                batches.append([])
                used = 0
            }
            batches[batches.count - 1].append(element)
            used += size(element)
        }
        return batches
    }
}
