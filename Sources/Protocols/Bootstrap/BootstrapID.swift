import MeshBase

/// Identifies a cluster, or the order that begins one. Two rebuilds from one backup have the same
/// CA, but different IDs.
///
///     size  field
///     4     generation, 1...2^31-1
///     32    founder; zeros if a reset began the generation
package struct BootstrapID: Hashable, Sendable {
    package let generation: UInt32
    /// `nil` after a reset, which is signed before its founder is elected.
    package let founder: NodeID?

    package init(generation: UInt32, founder: NodeID?) {
        self.generation = generation
        self.founder = founder
    }

    func encode(into writer: inout ByteWriter) {
        writer.write(generation)
        writer.write(founder ?? NodeID(.zero))
    }

    init(from reader: inout ByteReader) throws(DecodingFailure) {
        generation = try reader.readUInt32()
        guard (1...BootstrapMessage.generationLimit).contains(generation) else {
            throw .field("generation")
        }
        let node = try reader.readNodeID()
        founder = node == NodeID(.zero) ? nil : node
    }
}

extension ByteWriter {
    mutating func write(_ ids: [BootstrapID]) {
        write(UInt8(clamping: ids.count))
        for id in ids { id.encode(into: &self) }
    }
}

extension ByteReader {
    mutating func readBootstrapIDs(limit: Int) throws(DecodingFailure) -> [BootstrapID] {
        let count = Int(try readByte())
        guard count <= limit else { throw .field("count") }
        var ids: [BootstrapID] = []
        for _ in 0..<count { ids.append(try BootstrapID(from: &self)) }
        return ids
    }
}
