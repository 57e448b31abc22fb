/// A binary decoding error.
package enum DecodingFailure: Error, Hashable, Sendable {
    /// Fewer bytes than the layout needs.
    case truncated
    /// Bytes are left over after a complete value.
    case trailingBytes
    /// The named field has an invalid value.
    case invalid(StaticFieldName)

    /// Shorthand for ``invalid(_:)``.
    package static func field(_ name: StaticString) -> DecodingFailure {
        .invalid(StaticFieldName(name))
    }
}

/// A field name known at compile time, so that errors never carry hostile bytes.
package struct StaticFieldName: Hashable, Sendable, CustomStringConvertible {
    package let description: String

    package init(_ name: StaticString) {
        description = name.description
    }
}

/// Reads fixed layouts front to back. Numbers are big-endian unless the name says otherwise.
package struct ByteReader {
    private let bytes: [UInt8]
    /// The offset of the next unread byte.
    package private(set) var offset: Int

    package init(_ bytes: [UInt8]) {
        self.bytes = bytes
        offset = 0
    }

    package init(_ slice: ArraySlice<UInt8>) {
        self.init(Array(slice))
    }

    package var remaining: Int { bytes.count - offset }

    package mutating func readByte() throws(DecodingFailure) -> UInt8 {
        guard remaining >= 1 else { throw .truncated }
        defer { offset += 1 }
        return bytes[offset]
    }

    /// Reads a one-byte enumeration, and rejects an unknown value as an invalid `field`.
    package mutating func readCase<Value: RawRepresentable<UInt8>>(_ field: StaticString)
        throws(DecodingFailure) -> Value
    {
        guard let value = Value(rawValue: try readByte()) else { throw .field(field) }
        return value
    }

    /// Reads a byte that must be 0 or 1.
    package mutating func readFlag() throws(DecodingFailure) -> Bool {
        let flag = try readByte()
        guard flag <= 1 else { throw .field("flag") }
        return flag == 1
    }

    package mutating func readUInt16() throws(DecodingFailure) -> UInt16 {
        UInt16(truncatingIfNeeded: try readBigEndian(count: 2))
    }

    package mutating func readUInt32() throws(DecodingFailure) -> UInt32 {
        UInt32(truncatingIfNeeded: try readBigEndian(count: 4))
    }

    package mutating func readUInt64() throws(DecodingFailure) -> UInt64 {
        try readBigEndian(count: 8)
    }

    package mutating func readBytes(_ count: Int) throws(DecodingFailure) -> [UInt8] {
        guard count >= 0, remaining >= count else { throw .truncated }
        defer { offset += count }
        return Array(bytes[offset..<offset + count])
    }

    package mutating func readBytes32() throws(DecodingFailure) -> Bytes32 {
        guard remaining >= 32, let value = Bytes32(bytes[offset..<offset + 32]) else {
            throw .truncated
        }
        offset += 32
        return value
    }

    package mutating func readNodeID() throws(DecodingFailure) -> NodeID {
        NodeID(try readBytes32())
    }

    /// Reads a byte string with a one-byte length prefix.
    package mutating func readShortBytes() throws(DecodingFailure) -> [UInt8] {
        try readBytes(Int(try readByte()))
    }

    /// Reads a byte string with a two-byte length prefix.
    package mutating func readLongBytes(limit: Int = 65_535) throws(DecodingFailure) -> [UInt8] {
        let count = Int(try readUInt16())
        guard count <= limit else { throw .field("length") }
        return try readBytes(count)
    }

    /// Reads UTF-8 text with a one-byte length prefix.
    package mutating func readShortText() throws(DecodingFailure) -> String {
        let raw = try readShortBytes()
        guard let text = String(validating: raw, as: UTF8.self) else { throw .field("text") }
        return text
    }

    /// Reads all remaining bytes.
    package mutating func readRest() -> [UInt8] {
        defer { offset = bytes.count }
        return Array(bytes[offset...])
    }

    /// Throws if any bytes remain. Call it at the end of decoding.
    package func finish() throws(DecodingFailure) {
        guard remaining == 0 else { throw .trailingBytes }
    }

    private mutating func readBigEndian(count: Int) throws(DecodingFailure) -> UInt64 {
        guard remaining >= count else { throw .truncated }
        var value: UInt64 = 0
        for index in offset..<offset + count {
            value = value << 8 | UInt64(bytes[index])
        }
        offset += count
        return value
    }
}

/// Writes fixed layouts front to back, the mirror of ``ByteReader``.
package struct ByteWriter {
    package private(set) var bytes: [UInt8]

    package init(capacity: Int = 256) {
        bytes = []
        bytes.reserveCapacity(capacity)
    }

    package var count: Int { bytes.count }

    package mutating func write(_ value: UInt8) {
        bytes.append(value)
    }

    package mutating func write(_ value: UInt16) {
        bytes.append(UInt8(truncatingIfNeeded: value >> 8))
        bytes.append(UInt8(truncatingIfNeeded: value))
    }

    package mutating func write(_ value: UInt32) {
        withUnsafeBytes(of: value.bigEndian) { bytes.append(contentsOf: $0) }
    }

    package mutating func write(_ value: UInt64) {
        withUnsafeBytes(of: value.bigEndian) { bytes.append(contentsOf: $0) }
    }

    package mutating func write(_ value: Bytes32) {
        value.withBytes { bytes.append(contentsOf: $0) }
    }

    package mutating func write(_ value: NodeID) {
        write(value.bytes)
    }

    @_specialize(where Bytes == [UInt8])
    package mutating func write<Bytes: Sequence<UInt8>>(raw value: Bytes) {
        bytes.append(contentsOf: value)
    }

    /// Writes a byte string of at most 255 bytes with a one-byte length prefix.
    @_specialize(where Bytes == [UInt8])
    package mutating func write<Bytes: Collection<UInt8>>(short value: Bytes) {
        precondition(value.count <= 255, "a short byte string has at most 255 bytes")
        bytes.append(UInt8(value.count))
        bytes.append(contentsOf: value)
    }

    /// Writes a byte string of at most 65,535 bytes with a two-byte length prefix.
    @_specialize(where Bytes == [UInt8])
    package mutating func write<Bytes: Collection<UInt8>>(long value: Bytes) {
        precondition(value.count <= 65_535, "a long byte string has at most 65,535 bytes")
        write(UInt16(value.count))
        bytes.append(contentsOf: value)
    }

    package mutating func write(shortText value: String) {
        write(short: Array(value.utf8))
    }

    /// Writes text truncated to `limit` bytes (at most 255), without splitting a code point.
    package mutating func write(shortText value: String, limit: Int) {
        var bytes = Array(value.utf8.prefix(limit))
        while String(validating: bytes, as: UTF8.self) == nil { bytes.removeLast() }
        write(short: bytes)
    }

    package mutating func pad(to count: Int) {
        if bytes.count < count {
            bytes.append(contentsOf: repeatElement(0, count: count - bytes.count))
        }
    }
}

/// The four bytes at `offset` as a little-endian number; the caller checks the bounds.
package func loadLittleEndian32(_ bytes: [UInt8], at offset: Int) -> UInt32 {
    var value: UInt32 = 0
    for index in stride(from: offset + 3, through: offset, by: -1) {
        value = value << 8 | UInt32(bytes[index])
    }
    return value
}
