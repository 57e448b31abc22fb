/// A bencoded value (BEP 3).
///
/// An encoding is canonical if it has no leading zeros, sorted and unique keys, and no trailing
/// bytes. Only then does re-encoding give the same bytes, which a signature or a hash depends on.
/// Many DHT clients send other encodings, so there is a strict and a tolerant decoder.
package enum Bencode: Hashable, Sendable {
    case integer(Int64)
    case bytes([UInt8])
    case list([Bencode])
    case dictionary([BencodeEntry])
}

/// A key-value pair of a dictionary.
package struct BencodeEntry: Hashable, Sendable {
    package var key: [UInt8]
    package var value: Bencode
    /// `false` if the value was decoded from an encoding that is not canonical.
    var isCanonical = true
}

/// The reason that input is not exactly one canonical bencoded value.
package enum BencodeFailure: Error, Hashable, Sendable {
    case truncated, trailingBytes, tooDeep, tooManyValues
    case badNumber, badLength, unsortedKeys, unknownKind
}

package enum BencodeLimits {
    /// KRPC nests four levels deep; values stored by other clients may nest deeper.
    static let depth = 16
    /// More values than any reasonable datagram holds. Bounds the cost of parsing a hostile one.
    static let values = 1_024
}

// MARK: - Building and reading

extension Bencode {
    /// Builds a dictionary, sorting the keys and omitting `nil` values.
    package static func dictionary(_ pairs: [(String, Bencode?)]) -> Bencode {
        let entries = pairs.compactMap { key, value in
            value.map { BencodeEntry(key: Array(key.utf8), value: $0) }
        }
        return .dictionary(entries.sorted { $0.key.lexicographicallyPrecedes($1.key) })
    }

    package static func text(_ text: String) -> Bencode { .bytes(Array(text.utf8)) }

    /// The first value of a key.
    package subscript(key: String) -> Bencode? { entry(key)?.value }

    /// The bytes of a key's value as they were received; `nil` unless they are canonical.
    func canonicalEncoding(of key: String) -> [UInt8]? {
        entry(key).flatMap { $0.isCanonical ? $0.value.encoded : nil }
    }

    private func entry(_ key: String) -> BencodeEntry? {
        guard case .dictionary(let entries) = self else { return nil }
        return entries.first { $0.key.elementsEqual(key.utf8) }
    }

    package var bytesValue: [UInt8]? {
        if case .bytes(let bytes) = self { bytes } else { nil }
    }

    package var integerValue: Int64? {
        if case .integer(let number) = self { number } else { nil }
    }

    package var listValue: [Bencode]? {
        if case .list(let values) = self { values } else { nil }
    }
}

// MARK: - Encoding

extension Bencode {
    package var encoded: [UInt8] {
        var output: [UInt8] = []
        output.reserveCapacity(256)
        encode(into: &output)
        return output
    }

    private func encode(into output: inout [UInt8]) {
        switch self {
        case .integer(let number):
            output.append(UInt8(ascii: "i"))
            output += "\(number)".utf8
            output.append(UInt8(ascii: "e"))
        case .bytes(let bytes):
            Bencode.encode(bytes, into: &output)
        case .list(let values):
            output.append(UInt8(ascii: "l"))
            for value in values { value.encode(into: &output) }
            output.append(UInt8(ascii: "e"))
        case .dictionary(let entries):
            output.append(UInt8(ascii: "d"))
            for entry in entries {
                Bencode.encode(entry.key, into: &output)
                entry.value.encode(into: &output)
            }
            output.append(UInt8(ascii: "e"))
        }
    }

    private static func encode(_ bytes: [UInt8], into output: inout [UInt8]) {
        output += "\(bytes.count):".utf8
        output += bytes
    }
}

// MARK: - Decoding

extension Bencode {
    /// Decodes exactly one canonical value.
    package init(decoding bytes: [UInt8]) throws(BencodeFailure) {
        var parser = BencodeParser(bytes: bytes)
        self = try parser.value(depth: 0)
        if let deviation = parser.deviations.first { throw deviation }
        guard parser.position == bytes.count else { throw .trailingBytes }
    }

    /// Decodes the first value as libtorrent does. Keys may repeat and come in any order, numbers may
    /// have leading zeros, an integer beyond 64 bits reads as 0, and trailing bytes are ignored.
    init(tolerating bytes: [UInt8]) throws(BencodeFailure) {
        var parser = BencodeParser(bytes: bytes)
        self = try parser.value(depth: 0)
    }
}

private struct BencodeParser {
    let bytes: [UInt8]
    var position = 0
    var count = 0
    /// What made the input so far not canonical. The limit on values also bounds this list.
    var deviations: [BencodeFailure] = []

    mutating func value(depth: Int) throws(BencodeFailure) -> Bencode {
        guard depth < BencodeLimits.depth else { throw .tooDeep }
        count += 1
        guard count <= BencodeLimits.values else { throw .tooManyValues }
        switch try peek() {
        case UInt8(ascii: "i"):
            position += 1
            return .integer(try number(endingWith: UInt8(ascii: "e")) ?? 0)
        case UInt8(ascii: "0")...UInt8(ascii: "9"):
            return .bytes(try byteString())
        case UInt8(ascii: "l"):
            position += 1
            var values: [Bencode] = []
            while try peek() != UInt8(ascii: "e") { values.append(try value(depth: depth + 1)) }
            position += 1
            return .list(values)
        case UInt8(ascii: "d"):
            position += 1
            return .dictionary(try entries(depth: depth))
        default:
            throw .unknownKind
        }
    }

    private mutating func entries(depth: Int) throws(BencodeFailure) -> [BencodeEntry] {
        var entries: [BencodeEntry] = []
        while try peek() != UInt8(ascii: "e") {
            let key = try byteString()
            if let last = entries.last, !last.key.lexicographicallyPrecedes(key) {
                deviations.append(.unsortedKeys)
            }
            let before = deviations.count
            let value = try value(depth: depth + 1)
            entries.append(
                BencodeEntry(key: key, value: value, isCanonical: deviations.count == before))
        }
        position += 1
        return entries
    }

    private func peek() throws(BencodeFailure) -> UInt8 {
        guard position < bytes.count else { throw .truncated }
        return bytes[position]
    }

    private mutating func byteString() throws(BencodeFailure) -> [UInt8] {
        guard let length = try number(endingWith: UInt8(ascii: ":")) else { throw .badNumber }
        guard length >= 0 else { throw .badLength }
        guard length <= Int64(bytes.count - position) else { throw .truncated }
        defer { position += Int(length) }
        return Array(bytes[position..<position + Int(length)])
    }

    /// Parses a signed decimal number. Returns `nil` if it does not fit in 64 bits.
    private mutating func number(endingWith end: UInt8) throws(BencodeFailure) -> Int64? {
        let start = position
        if try peek() == UInt8(ascii: "-") { position += 1 }
        let firstDigit = position
        while try peek() != end {
            guard (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(bytes[position]) else {
                throw .badNumber
            }
            position += 1
        }
        guard position > firstDigit else { throw .badNumber }
        let value = Int64(String(decoding: bytes[start..<position], as: UTF8.self))
        let hasLeadingZero = bytes[firstDigit] == UInt8(ascii: "0") && position - start > 1
        if value == nil || hasLeadingZero { deviations.append(.badNumber) }
        position += 1
        return value
    }
}
