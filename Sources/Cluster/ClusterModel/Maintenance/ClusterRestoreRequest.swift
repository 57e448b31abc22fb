import Cryptography
import MeshBase

/// The keys for `cluster restore` in the ledger bucket `cluster`.
package enum RestoreKey {
    /// The restoring machine's ``ClusterRestoreRequest``.
    package static let order = "restore"
    /// The ``ClusterRestoreResponse`` of a server that was requested to stop.
    package static let answer = "restore-answer"
}

/// The restoring machine's request to the other servers. A later release may append fields.
package struct ClusterRestoreRequest: Codable, Hashable, Sendable {
    package enum Phase: UInt8, Codable, Hashable, Sendable {
        /// Stop the datastore and keep its data.
        case stop = 1
        /// The restore is complete: archive the data that it replaces, and join.
        case restored = 2
        /// The restore was canceled: restart with the existing data.
        case cancelled = 3
    }

    /// Where the restored history comes from. A stored request of 0.5.0 lacks it.
    ///
    ///     size  field
    ///     1     1 if the parent is known
    ///     36    the parent's ``RestoreMark``
    ///     8     the branch index
    ///     4     one bit for each excluded member, lowest first
    ///     8     the term of the entry at the branch index; 0.6.0 omits this and the rest
    ///     8     the parent's revision
    ///     n     the parent's starts
    package struct Origin: Codable, Hashable, Sendable {
        /// `nil` if the restoring server has not had a quorum since its upgrade.
        package var parent: LocalHistory?
        /// The last entry of the parent's log that the restored data contains. It is 0 for a
        /// snapshot, and until the restore is complete.
        package var branchIndex: UInt64 = 0
        package var branchTerm: UInt64 = .max
        /// The servers that the operator named with `--without`.
        package var excluded: Set<NodeID>

        package init(parent: LocalHistory?, excluded: Set<NodeID>) {
            self.parent = parent
            self.excluded = excluded
        }

        /// Whether the restore is known to be of another history than `history`.
        func isForeign(to history: LocalHistory?) -> Bool {
            guard let parent, let history else { return false }
            return parent.mark != history.mark || parent.diverges(from: history)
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
        (origin.parent?.mark ?? .original).encode(into: &writer)
        writer.write(origin.branchIndex)
        writer.write(
            members.reversed().reduce(UInt32(0)) {
                $0 << 1 | (origin.excluded.contains($1) ? 1 : 0)
            })
        writer.write(origin.branchTerm)
        writer.write(origin.parent?.revision ?? 0)
        writer.write(origin.parent?.starts ?? [])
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
        var parent = LocalHistory(mark: try RestoreMark(from: &reader))
        let (branchIndex, bits) = (try reader.readUInt64(), try reader.readUInt32())
        let excluded = members.enumerated().filter { bits >> $0.offset & 1 == 1 }.map(\.element)
        let term = try? reader.readUInt64()
        parent.revision = (try? reader.readUInt64()) ?? 0
        parent.starts = (try? reader.readStarts()) ?? []
        var origin = Origin(parent: isKnown ? parent : nil, excluded: Set(excluded))
        origin.branchIndex = branchIndex
        origin.branchTerm = term ?? .max
        return origin
    }

    /// Whether the restored data contains everything that a server of `history` has.
    package func contains(_ history: LocalHistory?, upTo position: LogPosition?) -> Bool {
        guard let origin, let position, origin.branchIndex > 0 else { return false }
        let isParent = origin.parent?.mark ?? .original == history?.mark ?? .original
        return isParent && !origin.isForeign(to: history) && position.last <= origin.branchIndex
            && position.term <= origin.branchTerm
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
    /// The end of a stopped server's log; `nil` if it cannot be read. 0.6.0 omits it.
    package var log: LogPosition?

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
        for value in log.map({ [$0.committed, $0.last, $0.term] }) ?? [] { writer.write(value) }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        guard try reader.readByte() >= 1 else { throw .field("version") }
        restorer = try reader.readNodeID()
        number = try reader.readUInt32()
        state = try reader.readCase("state")
        log = try? LogPosition(
            committed: reader.readUInt64(), last: reader.readUInt64(), term: reader.readUInt64())
    }
}
