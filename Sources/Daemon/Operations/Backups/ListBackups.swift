import ClusterModel
import HTTPAPI
import Runtime

/// A backup in a machine's state directory.
package struct StoredBackupModel: Codable, Hashable, Sendable {
    /// Selects the backup in `POST /v1/cluster/backups`.
    package var id: String
    package var path: String
    package var createdUnixSeconds: UInt64
    package var sizeBytes: UInt64?
    /// The public key to which it is encrypted; absent if its header cannot be read.
    package var owner: String?
    /// Whether it holds the running cluster, or one from which that was rebuilt; absent while no
    /// cluster is ready.
    package var isOfRunningCluster: Bool?
    /// Whether it was found not to match its checksum.
    package var isDamaged: Bool
}

/// Lists the backups on this machine, oldest first.
package struct ListBackups: NodeOperation {
    package static let route: Route = "GET /v1/cluster/backups"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async throws(APIError) -> [StoredBackupModel] {
        let cluster = await node.readyCluster()
        return try await node.runtime.backups.perform { store in
            var known: [String: Bool] = [:]
            return store.all.map { backup in
                let start = try? store.read(backup.path, at: 0, count: BackupHeader.encodedCount)
                let owner = start.flatMap { try? BackupHeader(decoding: $0.bytes) }?.owner
                if known[backup.id.series] == nil, let cluster, let owner {
                    known[backup.id.series] = backup.id.isInHistory(of: cluster, owner: owner)
                }
                return StoredBackupModel(
                    id: "\(backup.id)", path: backup.path,
                    createdUnixSeconds: backup.id.createdUnixSeconds,
                    sizeBytes: start.map { UInt64(clamping: $0.size) }, owner: owner?.description,
                    isOfRunningCluster: known[backup.id.series], isDamaged: backup.isDamaged)
            }
        }
    }
}
