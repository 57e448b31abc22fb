import Cryptography
import MeshBase

/// The keys for `cluster restore` in the ledger bucket `cluster`. Older releases replicate but
/// ignore them, so they appear unreachable to the restoring machine.
package enum RestoreKey {
    /// The restoring machine's ``ClusterRestoreRequest``.
    package static let order = "restore"
    /// The ``ClusterRestoreResponse`` of a server that was requested to stop.
    package static let answer = "restore-answer"
}

/// The restoring machine's request to the other servers. A later release may append fields.
package struct ClusterRestoreRequest: Hashable, Sendable {
    package enum Phase: UInt8, Hashable, Sendable {
        /// Stop the datastore and keep its data.
        case stop = 1
        /// The restore is complete: archive the data that it replaces, and join.
        case restored = 2
        /// The restore was canceled: restart with the existing data.
        case cancelled = 3
    }

    /// Where the restored history comes from. Releases before 0.6.0 omit it.
    ///
    ///     size  field
    ///     1     1 if the parent is known
    ///     36    the parent's ``RestoreMark``
    ///     8     the branch index
    ///     4     one bit for each excluded member, lowest first
    package struct Origin: Hashable, Sendable {
        /// `nil` if the restoring server has not had a quorum since its upgrade.
        package var parent: RestoreMark?
        /// The last entry of the parent's log that the restored data contains. It is 0 for a
        /// snapshot, and until the restore is complete.
        package var branchIndex: UInt64 = 0
        /// The servers that the operator named with `--without`.
        package var excluded: Set<NodeID>

        package init(parent: RestoreMark?, excluded: Set<NodeID>) {
            self.parent = parent
            self.excluded = excluded
        }
    }

    package var cluster: ClusterIdentity
    /// Larger than that of every earlier restore.
    package var number: UInt32
    package var phase: Phase
    /// The servers that hold older data.
    package var members: [NodeID]
    /// Proves that the publisher knows the servers' shared secret.
    package var proof: Bytes32
    package var origin: Origin?

    /// The datastore's member limit. 32 IDs fit in one ledger value.
    package static let memberLimit = MemberListFact.memberLimit

    package init(
        cluster: ClusterIdentity, number: UInt32, phase: Phase, members: [NodeID], proof: Bytes32
    ) {
        self.cluster = cluster
        self.number = number
        self.phase = phase
        self.members = Array(members.prefix(ClusterRestoreRequest.memberLimit))
        self.proof = proof
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: 1_200)
        writer.write(UInt8(1))
        writer.write(cluster)
        writer.write(number)
        writer.write(phase.rawValue)
        writer.write(proof)
        writer.write(UInt8(members.count))
        for member in members { writer.write(member.bytes) }
        guard let origin else { return writer.bytes }
        writer.write(UInt8(origin.parent == nil ? 0 : 1))
        (origin.parent ?? .original).encode(into: &writer)
        writer.write(origin.branchIndex)
        writer.write(
            members.reversed().reduce(UInt32(0)) {
                $0 << 1 | (origin.excluded.contains($1) ? 1 : 0)
            })
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        cluster = try reader.readCluster()
        number = try reader.readUInt32()
        phase = try reader.readCase("phase")
        proof = try reader.readBytes32()
        let count = Int(try reader.readByte())
        guard count <= ClusterRestoreRequest.memberLimit else { throw .field("count") }
        members = []
        for _ in 0..<count { members.append(try reader.readNodeID()) }
        origin = try? readOrigin(from: &reader)
    }

    private func readOrigin(from reader: inout ByteReader) throws(DecodingFailure) -> Origin {
        let isKnown = try reader.readByte() == 1
        let parent = try RestoreMark(from: &reader)
        let (branchIndex, bits) = (try reader.readUInt64(), try reader.readUInt32())
        let excluded = members.enumerated().filter { bits >> $0.offset & 1 == 1 }.map(\.element)
        var origin = Origin(parent: isKnown ? parent : nil, excluded: Set(excluded))
        origin.branchIndex = branchIndex
        return origin
    }

    /// Whether the restored data contains everything that a server of `history` has.
    package func contains(_ history: RestoreMark?, upTo position: LogPosition?) -> Bool {
        guard let origin, let position, origin.branchIndex > 0 else { return false }
        return origin.parent ?? .original == history ?? .original
            && position.last <= origin.branchIndex
    }

    /// Computes an HMAC that only a holder of cluster admin credentials can produce.
    ///
    /// - Parameter secret: the servers' shared secret.
    package static func proof(
        cluster: ClusterIdentity, number: UInt32, restorer: NodeID, secret: [UInt8]
    ) -> Bytes32 {
        var writer = ByteWriter()
        writer.write(short: Array("edgevpn-swift cluster restore v1".utf8))
        writer.write(cluster)
        writer.write(number)
        writer.write(restorer.bytes)
        return hmacSHA256(key: secret, writer.bytes)
    }
}

/// A server's progress on a request to stop. A later release may append fields.
package struct ClusterRestoreResponse: Hashable, Sendable {
    package enum State: UInt8, Hashable, Sendable {
        case stopping = 1
        case stopped = 2
    }

    package var restorer: NodeID
    package var number: UInt32
    package var state: State

    package init(restorer: NodeID, number: UInt32, state: State) {
        self.restorer = restorer
        self.number = number
        self.state = state
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(UInt8(1))
        writer.write(restorer.bytes)
        writer.write(number)
        writer.write(state.rawValue)
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        restorer = try reader.readNodeID()
        number = try reader.readUInt32()
        state = try reader.readCase("state")
    }
}
