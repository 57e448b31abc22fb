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

    /// The number of a restore after `last`; `nil` if none is left. It is random, because a server
    /// that has returned from a disk image would count as it did before.
    package static func number(after last: UInt32, random: UInt64) -> UInt32? {
        guard last < .max else { return nil }
        return last + 1 + UInt32(random % (UInt64(UInt32.max - last) / 1_024 + 1))
    }

    /// Whether `other` is a different history from which this one cannot have branched.
    package func isChallenged(by other: RestoreMark) -> Bool {
        other != self && other.number >= number
    }
}

/// The end of an etcd member's Raft log.
package struct LogPosition: Codable, Hashable, Sendable {
    /// The commit index, which etcd saves late. The entries above it may have been acknowledged too.
    package var committed: UInt64
    /// The index and the term of the last entry.
    package var last: UInt64
    package var term: UInt64

    package init(committed: UInt64, last: UInt64, term: UInt64 = 0) {
        self.committed = committed
        self.last = last
        self.term = term
    }

    /// The order of an election (Raft, section 5.4.1): the newer log has every acknowledged entry of the other.
    package func isNewer(than other: LogPosition) -> Bool {
        (term, last) > (other.term, other.last)
    }
}
