import MeshBase

/// A member's latest message in a ``SignalSlot``. Every member that polls the slot receives it.
///
///     size  field
///     8     prefix of the sender's node ID
///     4     version: seconds since 1970, and higher than the sender's previous one
///     1 + n payload
package struct Signal: Hashable, Sendable {
    package var tag: UInt64
    package var version: UInt32
    package var payload: [UInt8]

    /// Seven typical signals. With its key and signature, the value still fits in a response.
    package static let listSize: Int = 600
    private static let listVersion: UInt8 = 1
    private static let headerSize: Int = 13

    /// Encodes as many signals as fit, in order: the format's version, their number, and each signal.
    /// Zeros fill the rest of ``listSize``.
    static func encode(_ signals: [Signal]) -> [UInt8] {
        var room = listSize - 2
        let fitting = signals.prefix { signal in
            room -= headerSize + signal.payload.count
            return room >= 0
        }
        var writer = ByteWriter(capacity: listSize)
        writer.write(listVersion)
        writer.write(UInt8(truncatingIfNeeded: fitting.count))
        for signal in fitting {
            writer.write(signal.tag)
            writer.write(signal.version)
            writer.write(short: signal.payload)
        }
        writer.pad(to: listSize)
        return writer.bytes
    }

    package static func decode(list: [UInt8]) throws(DecodingFailure) -> [Signal] {
        var reader = ByteReader(list)
        guard try reader.readByte() == listVersion else { throw .field("version") }
        var signals: [Signal] = []
        for _ in 0..<(try reader.readByte()) {
            signals.append(
                Signal(
                    tag: try reader.readUInt64(), version: try reader.readUInt32(),
                    payload: try reader.readShortBytes()))
        }
        return signals
    }
}
