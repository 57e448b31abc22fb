import MeshBase

/// One voter's signature over a statement.
package struct Vote: Hashable, Sendable {
    package let voter: NodeID
    /// 64 bytes.
    package let signature: [UInt8]

    package init(voter: NodeID, signature: [UInt8]) {
        self.voter = voter
        self.signature = signature
    }

    package static let encodedCount = 96

    package func encode(into writer: inout ByteWriter) {
        writer.write(voter)
        writer.write(raw: signature)
    }

    package init(from reader: inout ByteReader) throws(DecodingFailure) {
        voter = try reader.readNodeID()
        signature = try reader.readBytes(64)
    }
}
