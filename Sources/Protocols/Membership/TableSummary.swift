import MeshBase

/// A checksum of the members' states, in eight buckets of node IDs.
///
/// Probes carry it, so two nodes find the rows on which they disagree without sending any.
package struct TableSummary: Hashable, Sendable {
    static let bucketCount = 8
    static let encodedCount = 2 * bucketCount

    private var buckets = [UInt16](repeating: 0, count: bucketCount)

    init() {}

    static func bucket(of node: NodeID) -> Int { Int(node.bytes.prefix64 % UInt64(bucketCount)) }

    /// Adds a row, or removes a row that was added.
    mutating func toggle(_ node: NodeID, _ state: MemberState) {
        let bits = node.bytes.prefix64
        let checksum: UInt64 =
            switch state {
            case .unknown: 0
            case .alive: bits >> 16
            case .suspect: bits >> 48
            case .dead, .left: bits >> 32
            }
        buckets[Self.bucket(of: node)] ^= UInt16(truncatingIfNeeded: checksum)
    }

    func buckets(differingFrom other: TableSummary) -> [Int] {
        buckets.indices.filter { buckets[$0] != other.buckets[$0] }
    }

    func encode(into writer: inout ByteWriter) {
        for bucket in buckets { writer.write(bucket) }
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        for index in buckets.indices { buckets[index] = try reader.readUInt16() }
    }
}
