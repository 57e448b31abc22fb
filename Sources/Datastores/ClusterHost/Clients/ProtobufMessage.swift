/// A Protocol Buffers message, accessed by field number. A missing field has its default value.
package struct ProtobufMessage: Hashable, Sendable, ExpressibleByDictionaryLiteral {
    package enum Value: Hashable, Sendable {
        case integer(UInt64)
        case bytes([UInt8])

        package static func text(_ text: String) -> Value { .bytes(Array(text.utf8)) }
    }

    private var fields: [UInt64: [Value]] = [:]

    /// A field number may repeat.
    package init(dictionaryLiteral elements: (UInt64, Value)...) {
        for (field, value) in elements { fields[field, default: []].append(value) }
    }

    package init?(decoding bytes: [UInt8]) {
        var rest = bytes[...]
        while !rest.isEmpty {
            guard let tag = Varint.decode(&rest) else { return nil }
            let size: UInt64?
            switch tag & 7 {
            case 0:
                guard let value = Varint.decode(&rest) else { return nil }
                fields[tag >> 3, default: []].append(.integer(value))
                continue
            case 1: size = 8
            case 2: size = Varint.decode(&rest)
            case 5: size = 4
            default: size = nil
            }
            guard let size, size <= rest.count else { return nil }
            fields[tag >> 3, default: []].append(.bytes(Array(rest.prefix(Int(size)))))
            rest = rest.dropFirst(Int(size))
        }
    }

    package var encoded: [UInt8] {
        var output: [UInt8] = []
        for (field, values) in fields.sorted(by: { $0.key < $1.key }) {
            for value in values {
                switch value {
                case .integer(let integer):
                    output += Varint.encode(field << 3) + Varint.encode(integer)
                case .bytes(let bytes):
                    output += Varint.encode(field << 3 | 2)
                    output += Varint.encode(UInt64(bytes.count)) + bytes
                }
            }
        }
        return output
    }

    func integer(_ field: UInt64) -> UInt64 {
        if case .integer(let value) = fields[field]?.last { value } else { 0 }
    }

    func text(_ field: UInt64) -> String { texts(field).last ?? "" }

    func texts(_ field: UInt64) -> [String] {
        byteStrings(field).map { String(decoding: $0, as: UTF8.self) }
    }

    /// - Returns: no messages if any of them is malformed.
    func messages(_ field: UInt64) -> [ProtobufMessage] {
        let encoded = byteStrings(field)
        let messages = encoded.compactMap(ProtobufMessage.init(decoding:))
        return messages.count == encoded.count ? messages : []
    }

    func byteStrings(_ field: UInt64) -> [[UInt8]] {
        (fields[field] ?? []).compactMap { if case .bytes(let bytes) = $0 { bytes } else { nil } }
    }
}

/// An integer in groups of seven bits, lowest first, as in Protocol Buffers.
private enum Varint {
    static func encode(_ value: UInt64) -> [UInt8] {
        let low = UInt8(value & 0x7F)
        return value < 0x80 ? [low] : [low | 0x80] + encode(value >> 7)
    }

    static func decode(_ rest: inout ArraySlice<UInt8>) -> UInt64? {
        var value: UInt64 = 0
        for shift in stride(from: 0, to: 64, by: 7) {
            guard let byte = rest.popFirst() else { return nil }
            value |= UInt64(byte & 0x7F) << shift
            if byte < 0x80 { return value }
        }
        return nil
    }
}
