import MeshBase

/// The body of a `call` frame; see docs/development/protocols/calls.md.
package struct CallMessage: Hashable, Sendable {
    package enum Body: Hashable, Sendable {
        case request([UInt8])
        /// Requests the parts of the response from this index on. An index after the last part
        /// acknowledges the whole response.
        case fetch(from: UInt16)
        case part(index: UInt16, count: UInt16, [UInt8])
        /// The request has arrived, and has no response yet.
        case working
        case rejected(CallFailure)
    }

    package let id: UInt64
    package let body: Body

    /// The size limit of a request, and of each part of a response.
    package static let partSize: Int = 1_180
    /// About 2 MB: three times the status of a node with 1,000 peers.
    static let partLimit: Int = 1_800

    package init(id: UInt64, _ body: Body) { (self.id, self.body) = (id, body) }

    package var encoded: [UInt8] {
        var writer = ByteWriter()
        writer.write(id)
        switch body {
        case .request(let bytes):
            writer.write(raw: [1] + bytes)
        case .fetch(let index):
            writer.write(UInt8(2))
            writer.write(index)
        case .part(let index, let count, let bytes):
            writer.write(UInt8(3))
            writer.write(index)
            writer.write(count)
            writer.write(raw: bytes)
        case .working:
            writer.write(UInt8(4))
        case .rejected(let reason):
            writer.write(raw: [5, reason.rawValue])
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        id = try reader.readUInt64()
        switch try reader.readByte() {
        case 1: body = .request(Array(reader.readRest()))
        case 2: body = .fetch(from: try reader.readUInt16())
        case 3:
            let (index, count) = (try reader.readUInt16(), try reader.readUInt16())
            guard index < count, count <= Self.partLimit else { throw .field("part") }
            body = .part(index: index, count: count, Array(reader.readRest()))
        case 4: body = .working
        case 5:
            let reason: CallFailure = try reader.readCase("reason")
            body = .rejected(reason)
        default: throw .field("type")
        }
        try reader.finish()
    }
}

/// Why a call to another node has no response.
package enum CallFailure: UInt8, Error, Hashable, Sendable {
    case denied = 1
    case busy
    /// The node has restarted, or has discarded the response.
    case forgotten
    case tooLarge
    case offline
    case timedOut
}
