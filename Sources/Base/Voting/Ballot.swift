import MeshBase

/// One attempt to decide a register. Ballots are ordered by round, then by proposer (Lamport,
/// "Paxos Made Simple", section 2.2).
///
/// A proposer never reuses a ballot, because it first persists its own promise for it.
package struct Ballot: Hashable, Comparable, Sendable {
    package let round: UInt32
    package let node: NodeID

    /// Leaves headroom above any round that the parser accepts.
    package static let roundLimit: UInt32 = 0x7FFF_FFFF
    package static let encodedCount = 36

    package init(round: UInt32, node: NodeID) {
        self.round = round
        self.node = node
    }

    package static func < (lhs: Ballot, rhs: Ballot) -> Bool {
        (lhs.round, lhs.node) < (rhs.round, rhs.node)
    }

    package func encode(into writer: inout ByteWriter) {
        writer.write(round)
        writer.write(node)
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        round = try reader.readUInt32()
        node = try reader.readNodeID()
        guard (1...Self.roundLimit).contains(round) else { throw .field("ballot round") }
    }
}
