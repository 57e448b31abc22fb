import MeshBase

/// Identifies the last in-place restore that a cluster's data has been through. With the bootstrap,
/// it identifies a history. See docs/development/protocols/histories.md.
package struct RestoreMark: Codable, Hashable, Sendable {
    package var number: UInt32
    package var restorer: NodeID

    /// The history that the bootstrap began.
    package static let original: RestoreMark = RestoreMark(number: 0, restorer: NodeID(.zero))

    package init(number: UInt32, restorer: NodeID) {
        self.number = number
        self.restorer = restorer
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(number)
        writer.write(restorer)
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        number = try reader.readUInt32()
        restorer = try reader.readNodeID()
    }

    /// Whether `other` is a different history from which this one cannot have branched.
    package func isChallenged(by other: RestoreMark) -> Bool {
        other != self && other.number >= number
    }
}

/// What a server has stored about the history of its data.
package struct LocalHistory: Codable, Hashable, Sendable {
    package var mark: RestoreMark
    /// etcd's revision at the last probe; 0 if unknown.
    package var revision: UInt64 = 0
    /// When a probe first saw that revision; 0 if unknown.
    package var lastWriteUnixSeconds: UInt64 = 0

    package init(mark: RestoreMark) { self.mark = mark }
}

/// The end of an etcd member's Raft log.
package struct LogPosition: Codable, Hashable, Sendable {
    /// The index up to which a restore from this member's data keeps the log.
    package var committed: UInt64
    /// The highest index. The entries above ``committed`` may have been acknowledged too.
    package var last: UInt64

    package init(committed: UInt64, last: UInt64) {
        self.committed = committed
        self.last = last
    }
}
