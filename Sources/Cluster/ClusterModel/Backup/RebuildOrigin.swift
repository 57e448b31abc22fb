import MeshBase

/// What the founder of a rebuilt cluster publishes about the backup that it loaded.
///
///     size   field
///     1      layout version, 1
///     4      the generation of the rebuilt cluster
///     32     its CA hash
///     8      when the backup was created, in seconds since 1970
///     n      fields of later releases
package struct RebuildOrigin: Codable, Hashable, Sendable {
    /// In the ledger bucket `cluster`.
    package static let key: String = "rebuild"

    package let cluster: ClusterIdentity
    package let backupUnixSeconds: UInt64

    package init(cluster: ClusterIdentity, backupUnixSeconds: UInt64) {
        self.cluster = cluster
        self.backupUnixSeconds = backupUnixSeconds
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(cluster.generation)
        writer.write(cluster.caHash)
        writer.write(backupUnixSeconds)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        cluster = ClusterIdentity(
            generation: try reader.readUInt32(), caHash: try reader.readBytes32())
        backupUnixSeconds = try reader.readUInt64()
    }
}
