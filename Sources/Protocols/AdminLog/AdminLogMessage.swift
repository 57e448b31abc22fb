import Cryptography
import MeshBase

/// The body of a control frame of kind 7.
package enum AdminLogMessage: Sendable {
    /// What a node holds.
    package struct Summary: Hashable, Sendable {
        package var digest: Bytes32
        /// The current rotation's secret hash, or zero.
        package var secretHash: Bytes32
        package var holdsSecret: Bool
        /// The entries of the latest changes, which usually are all that a peer lacks.
        package var recent: [Bytes32]
    }

    /// One chunk of an object: an entry named by its hash, or an index named by the log's digest.
    package struct Part: Hashable, Sendable {
        package var object: Bytes32
        package var number: UInt16
    }

    case announce(round: UInt32, Summary)
    case acknowledge(round: UInt32, Summary)
    case request([Part])
    case chunk(Part, objectSize: Int, [UInt8])
    /// The sender does not have the requested object.
    case missing(Bytes32)
    case secret(SecretBytes)

    /// Fits in a control frame of 1,200 bytes with its header.
    static let chunkSize = 1_152
    /// The chunks that one request may ask for, which limits a burst to 19 KB.
    static let partLimit = 16
    /// As many hashes as fit in a summary's frame.
    static let recentLimit = 32
    static let objectSizeLimit = 32 * AdminLimits.entryCount

    /// The bytes of an object that a chunk holds. An empty object has one empty chunk.
    static func range(ofChunk number: UInt16, objectSize: Int) -> Range<Int>? {
        let start = Int(number) * chunkSize
        guard start < objectSize || number == 0 else { return nil }
        return start..<min(start + chunkSize, objectSize)
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        func write(_ type: UInt8, _ round: UInt32, _ summary: Summary) {
            writer.write(type)
            writer.write(round)
            writer.write(summary.digest)
            writer.write(summary.secretHash)
            writer.write(UInt8(summary.holdsSecret ? 1 : 0))
            writer.write(UInt8(clamping: summary.recent.count))
            for hash in summary.recent { writer.write(hash) }
        }
        func write(_ part: Part) {
            writer.write(part.object)
            writer.write(part.number)
        }
        switch self {
        case .announce(let round, let summary):
            write(1, round, summary)
        case .acknowledge(let round, let summary):
            write(2, round, summary)
        case .request(let parts):
            writer.write(UInt8(3))
            writer.write(UInt8(clamping: parts.count))
            for part in parts { write(part) }
        case .chunk(let part, let size, let bytes):
            writer.write(UInt8(4))
            write(part)
            writer.write(UInt32(clamping: size))
            writer.write(raw: bytes)
        case .missing(let object):
            writer.write(UInt8(5))
            writer.write(object)
        case .secret(let secret):
            writer.write(UInt8(6))
            writer.write(raw: secret.exposedCopy())
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodingFailure) {
        var reader = ByteReader(bytes)
        func readSummary() throws(DecodingFailure) -> Summary {
            var summary = Summary(
                digest: try reader.readBytes32(), secretHash: try reader.readBytes32(),
                holdsSecret: try reader.readFlag(), recent: [])
            let count = try reader.readByte()
            guard count <= Self.recentLimit else { throw .field("recent entries") }
            for _ in 0..<count { summary.recent.append(try reader.readBytes32()) }
            return summary
        }
        func readPart() throws(DecodingFailure) -> Part {
            Part(object: try reader.readBytes32(), number: try reader.readUInt16())
        }
        switch try reader.readByte() {
        case 1:
            self = .announce(round: try reader.readUInt32(), try readSummary())
        case 2:
            self = .acknowledge(round: try reader.readUInt32(), try readSummary())
        case 3:
            let count = try reader.readByte()
            guard count <= Self.partLimit else { throw .field("number of parts") }
            var parts: [Part] = []
            for _ in 0..<count { parts.append(try readPart()) }
            self = .request(parts)
        case 4:
            let part = try readPart()
            let size = Int(clamping: try reader.readUInt32())
            guard size <= Self.objectSizeLimit,
                let range = Self.range(ofChunk: part.number, objectSize: size)
            else { throw .field("object size") }
            self = .chunk(part, objectSize: size, try reader.readBytes(range.count))
        case 5:
            self = .missing(try reader.readBytes32())
        case 6:
            self = .secret(SecretBytes(try reader.readBytes32()))
        default:
            throw .field("message type")
        }
        try reader.finish()
    }
}
