import Cryptography
import MeshBase

/// Identifies a backup on every machine that has a copy: `CREATED-SERIES-CHECKSUM`.
package struct BackupID: Hashable, Sendable, CustomStringConvertible {
    package let createdUnixSeconds: UInt64
    /// Eight digits that change with the cluster and with the owner key.
    package let series: String
    /// The first 16 digits of the file's SHA-256.
    package let checksum: String

    /// How old a machine's newest copy may be before it fetches another, in seconds.
    package static let interval: UInt64 = 12 * 3_600
    /// How many earlier series keep their last backup.
    private static let earlierSeriesLimit: Int = 3
    /// Covers at least 16 rebuilds, each of which skips thousands of generations.
    private static let historyLimit: Int = 1 << 20

    package init(createdUnixSeconds: UInt64, series: String, hash: Bytes32) {
        (self.createdUnixSeconds, self.series) = (createdUnixSeconds, series)
        checksum = Array(hash.bytes.prefix(8)).hex
    }

    package init?(_ text: some StringProtocol) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false).map { String($0) }
        guard parts.count == 3, let created = UInt64(parts[0]), "\(created)" == parts[0],
            [UInt8](hex: parts[1])?.hex == parts[1], parts[1].utf8.count == 8,
            [UInt8](hex: parts[2])?.hex == parts[2], parts[2].utf8.count == 16
        else { return nil }
        createdUnixSeconds = created
        series = parts[1]
        checksum = parts[2]
    }

    package var description: String { "\(createdUnixSeconds)-\(series)-\(checksum)" }

    package static func series(of cluster: ClusterIdentity, owner: NodeID) -> String {
        var writer = ByteWriter()
        writer.write(cluster.generation)
        writer.write(cluster.caHash)
        writer.write(owner)
        return Array(sha256(writer.bytes).bytes.prefix(4)).hex
    }

    /// Whether this is a backup of `cluster`, or of an earlier generation with the same CA. A
    /// rebuild keeps the CA, and a reset replaces it.
    ///
    /// - Parameter owner: the key to which the backup is encrypted.
    package func isInHistory(of cluster: ClusterIdentity, owner: NodeID) -> Bool {
        stride(from: cluster.generation, to: 0, by: -1).prefix(Self.historyLimit).contains {
            let earlier = ClusterIdentity(generation: $0, caHash: cluster.caHash)
            return Self.series(of: earlier, owner: owner) == series
        }
    }

    /// Whether a file with this SHA-256 is the backup.
    package func matches(hash: Bytes32) -> Bool {
        self == BackupID(createdUnixSeconds: createdUnixSeconds, series: series, hash: hash)
    }

    /// Whether this backup of `series` is at most `age` seconds old. A time that is far in the
    /// future counts as old, so that a wrong clock cannot stop the backups.
    package func isCurrent(in series: String, within age: UInt64, at now: UInt64) -> Bool {
        self.series == series && max(now, createdUnixSeconds) - min(now, createdUnixSeconds) <= age
    }

    /// Selects the backups to delete. The last of each earlier series stays, because new machines
    /// may have bootstrapped an empty cluster after a loss.
    ///
    /// - Parameters:
    ///   - stored: in the order of their arrival.
    ///   - count: how many of the newest stay.
    package static func surplus(among stored: [BackupID], keeping count: Int) -> [BackupID] {
        var seen = Set(stored.suffix(count).map(\.series))
        let lasts = stored.dropLast(count).reversed().filter { seen.insert($0.series).inserted }
        let kept = lasts.prefix(earlierSeriesLimit)
        return stored.dropLast(count).filter { !kept.contains($0) }
    }
}

/// Where the node stores backups, relative to the state directory.
package enum BackupPaths {
    package static let directory: String = "backups"
    /// The backup that this server is writing.
    package static let draft: String = "draft.part"

    /// Whether a file in that directory may have this name.
    package static func isName(_ name: some Collection<UInt8>) -> Bool {
        let text = String(decoding: name, as: UTF8.self)
        return BackupEntry.isValid(text) && (text.hasSuffix(".backup") || text.hasSuffix(".part"))
    }
}
