import Cryptography
import MeshBase

/// The log's state file: a header, then one checksummed record for each change.
///
/// A record holds all entries of one change, so an interrupted append loses all of them or none.
struct AdminLogFile {
    private(set) var pins: [NodeID] = []
    private(set) var entries: [AdminEntry] = []
    /// Whether the file ends with an interrupted append, and must be rewritten before the next.
    private(set) var isTorn = false

    private static let checksumCount = 8

    static func header(_ configuration: AdminLogConfiguration) -> [UInt8] {
        signedBytes("admin log", configuration.meshID, configuration.root.bytes.bytes)
    }

    /// - Parameter pins: The owners that the record adds to the pin history.
    static func record(pins: [NodeID], entries: [AdminEntry]) -> [UInt8] {
        var payload = ByteWriter()
        payload.write(UInt32(clamping: pins.count))
        for pin in pins { payload.write(pin) }
        payload.write(entries: entries)
        var writer = ByteWriter()
        // The complement tells a damaged length from a record that was cut short.
        writer.write(UInt32(clamping: payload.count))
        writer.write(~UInt32(clamping: payload.count))
        writer.write(raw: payload.bytes)
        writer.write(raw: checksum(payload.bytes))
        return writer.bytes
    }

    init(decoding bytes: [UInt8], _ configuration: AdminLogConfiguration) throws(AdminFileProblem) {
        let header = Self.header(configuration)
        var reader = ByteReader(bytes)
        guard (try? reader.readBytes(header.count)) == header else { throw .foreign }
        repeat {
            let offset = reader.offset
            do throws(DecodingFailure) {
                guard let payload = try Self.readPayload(&reader) else {
                    // The first record is written atomically.
                    guard offset > header.count else { throw .truncated }
                    isTorn = true
                    return
                }
                var fields = ByteReader(payload)
                for _ in 0..<(try fields.readUInt32()) { pins.append(try fields.readNodeID()) }
                entries += try fields.readEntries()
                try fields.finish()
            } catch {
                throw .corrupt(offset: offset)
            }
        } while reader.remaining > 0
    }

    /// Returns `nil` for an interrupted append: the file ends early, or ends in unwritten zeros.
    private static func readPayload(_ reader: inout ByteReader) throws(DecodingFailure) -> [UInt8]?
    {
        guard reader.remaining >= 8 else { return nil }
        let count = try reader.readUInt32()
        guard try reader.readUInt32() == ~count else {
            guard reader.readRest().allSatisfy({ $0 == 0 }) else { throw .field("length") }
            return nil
        }
        guard let payload = try? reader.readBytes(Int(clamping: count)),
            let stored = try? reader.readBytes(checksumCount)
        else { return nil }
        if stored == checksum(payload) { return payload }
        guard reader.remaining == 0, stored.last == 0 else { throw .field("checksum") }
        return nil
    }

    private static func checksum(_ payload: [UInt8]) -> [UInt8] {
        Array(sha256(payload).bytes.prefix(checksumCount))
    }
}
