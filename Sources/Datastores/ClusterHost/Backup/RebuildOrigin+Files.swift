import ClusterModel
import MeshBase

/// Finds the data that a rebuild replaced although its backup was older.
extension RebuildOrigin {
    /// Holds the backup's time, in the seed and then in the founder's `state-dir/cluster`.
    static let fileName: String = "backup-time"

    private static let mark: String = "fenced-g"
    /// Where etcd, K3s and kubeadm have etcd's data directory within a renamed one.
    private static let etcdDirectories: [String] = ["/etcd", "/db/etcd", ""]

    /// Returns `nil` unless this server loaded a backup to begin its cluster.
    init?(in directory: String) {
        guard let record = try? HostRecord(serverIn: directory),
            let time = (try? readWord("\(directory)/\(Self.fileName)")).flatMap({ UInt64($0) })
        else { return nil }
        self.init(cluster: record.cluster, backupUnixSeconds: time)
    }

    /// Lists the renamed directories in which an earlier generation of the cluster wrote after the
    /// backup. What a rejoin or a promotion has renamed since belongs to the current generation.
    ///
    /// - Parameters:
    ///   - directories: where renamed data can be.
    ///   - directory: `state-dir/cluster`.
    package func newerData(in directories: [String], beside directory: String) -> [String] {
        let foreign = Self.renamed(in: [directory.parentPath]).filter { isForeign($0.path) }
        return Self.renamed(in: directories).filter { entry in
            entry.generation < cluster.generation
                && !foreign.contains { $0.suffix == entry.suffix }
                && Self.lastWrite(in: entry.path) > backupUnixSeconds
        }.map(\.path)
    }

    /// Whether a renamed `state-dir/cluster` belongs to another cluster, such as the empty one that
    /// new machines bootstrapped before the rebuild.
    private func isForeign(_ path: String) -> Bool {
        guard let record = try? HostRecord(in: path) else { return false }
        return record.cluster.caHash != cluster.caHash && record.renewed != cluster.caHash
    }

    private static func renamed(in directories: [String])
        -> [(path: String, suffix: String, generation: UInt32)]
    {
        directories.flatMap { directory in
            directoryEntries(directory).compactMap { name in
                guard let range = name.firstRange(of: mark) else { return nil }
                let suffix = String(name[range.upperBound...])
                return UInt32(suffix.prefix(while: \.isNumber)).map {
                    (path: "\(directory)/\(name)", suffix: suffix, generation: $0)
                }
            }
        }
    }

    /// Seconds since 1970, or 0 if there is no write-ahead log, as on an agent.
    private static func lastWrite(in path: String) -> UInt64 {
        let segments = etcdDirectories.map { "\(path)\($0)/member/wal" }.flatMap { log in
            directoryEntries(log).filter { $0.hasSuffix(".wal") }.map { "\(log)/\($0)" }
        }
        return UInt64(clamping: segments.map(modificationTime).max() ?? 0)
    }
}
