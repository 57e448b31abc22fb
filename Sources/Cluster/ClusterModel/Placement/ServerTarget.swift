import MeshBase

/// The number of servers that the owner set with `cluster scale`. It replaces the bootstrap's.
package struct ServerTarget: Hashable, Sendable {
    /// Distinguishes two commands with the same number.
    package var version: UInt64
    package var servers: Int

    package init(version: UInt64, servers: Int) {
        self.version = version
        self.servers = servers
    }
}

/// A machine's progress toward a ``ServerTarget``. Earlier releases publish none.
///
///     8      version
///     1      number of servers
///     1      flags; 1 = reached, 2 = changing its role, 4 = the lease voters are the servers
///     n      fields of later releases; ignored
package struct ScalingFact: Hashable, Sendable {
    /// The target that the machine follows.
    package var target: ServerTarget
    /// Whether this server knows that the cluster has reached the target. From then on, an extra
    /// server belongs to `cluster move`, and a missing one gets time to return.
    package var isReached: Bool = false
    package var isChangingRole: Bool = false
    /// Whether this server's lease voters are the servers. It stays set once the target is reached.
    package var areLeaseVotersCurrent: Bool = false

    package init(_ target: ServerTarget) { self.target = target }
}

extension ScalingFact {
    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(target.version)
        writer.write(UInt8(clamping: target.servers))
        let reached: UInt8 = isReached ? 1 : 0
        writer.write(reached | (isChangingRole ? 2 : 0) | (areLeaseVotersCurrent ? 4 : 0))
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        target = ServerTarget(version: try reader.readUInt64(), servers: Int(try reader.readByte()))
        let flags = try reader.readByte()
        isReached = flags & 1 != 0
        isChangingRole = flags & 2 != 0
        areLeaseVotersCurrent = flags & 4 != 0
    }
}

extension ClusterFactKey {
    /// A ``ScalingFact``.
    package static let scaling: String = "scaling"
}
