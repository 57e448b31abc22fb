import Cryptography
import MeshBase
import NetAddress

/// A malformed line in a bootstrap log.
package struct LogParseError: Error, Hashable, Sendable {
    package init() {}
}

/// Parses the fields of one log line: numbers, flags (0 or 1), bytes (`x` and hex digits), text
/// (quoted and percent-encoded except for printable ASCII), and `-` for an absent value.
package struct LogFieldReader {
    private var words: ArraySlice<Substring>

    package init(_ line: some StringProtocol) {
        words = Substring(line).split(separator: " " as Character)[...]
    }

    package mutating func word() throws(LogParseError) -> Substring {
        guard let word = words.popFirst() else { throw LogParseError() }
        return word
    }

    package mutating func number<Number: FixedWidthInteger>() throws(LogParseError) -> Number {
        guard let number = Number(try word()) else { throw LogParseError() }
        return number
    }

    mutating func flag() throws(LogParseError) -> Bool {
        switch try word() {
        case "0": false
        case "1": true
        default: throw LogParseError()
        }
    }

    package mutating func instant() throws(LogParseError) -> BootInstant {
        BootInstant(nanoseconds: try number())
    }

    package mutating func bytes() throws(LogParseError) -> [UInt8] {
        let word = try word()
        guard word.first == "x", let bytes = [UInt8](hex: word.dropFirst()) else {
            throw LogParseError()
        }
        return bytes
    }

    /// Reads an optional trailing flag.
    mutating func lastFlag() throws(LogParseError) -> Bool { words.isEmpty ? false : try flag() }

    var isAtEnd: Bool { words.isEmpty }

    /// Reads optional trailing bytes.
    mutating func lastBytes() throws(LogParseError) -> [UInt8] {
        words.isEmpty ? [] : try bytes()
    }

    /// Returns `nil` for the field `-`.
    mutating func optional<Value>(
        _ read: (inout LogFieldReader) throws(LogParseError) -> Value
    ) throws(LogParseError) -> Value? {
        guard words.first != "-" else {
            words.removeFirst()
            return nil
        }
        return try read(&self)
    }

    mutating func list<Value>(
        _ read: (inout LogFieldReader) throws(LogParseError) -> Value
    ) throws(LogParseError) -> [Value] {
        let count: UInt16 = try number()
        var list: [Value] = []
        for _ in 0..<count { list.append(try read(&self)) }
        return list
    }

    mutating func bytes32() throws(LogParseError) -> Bytes32 {
        guard let bytes = Bytes32(try bytes()) else { throw LogParseError() }
        return bytes
    }

    mutating func node() throws(LogParseError) -> NodeID {
        guard let bytes = Bytes32(hex: try word()) else { throw LogParseError() }
        return NodeID(bytes)
    }

    mutating func nodes() throws(LogParseError) -> [NodeID] {
        try list { words throws(LogParseError) in try words.node() }
    }

    mutating func address() throws(LogParseError) -> IPAddress {
        guard let address = IPAddress(String(try word())) else { throw LogParseError() }
        return address
    }

    mutating func raw<Value: RawRepresentable<String>>(
        _ type: Value.Type
    ) throws(LogParseError) -> Value {
        guard let value = Value(rawValue: String(try word())) else { throw LogParseError() }
        return value
    }

    mutating func code<Value: RawRepresentable<UInt8>>(
        _ type: Value.Type
    ) throws(LogParseError) -> Value {
        guard let value = Value(rawValue: try number()) else { throw LogParseError() }
        return value
    }

    mutating func text() throws(LogParseError) -> String {
        let word = try word()
        guard word.utf8.count >= 2, word.hasPrefix("\""), word.hasSuffix("\"") else {
            throw LogParseError()
        }
        var bytes: [UInt8] = []
        var rest = word.utf8.dropFirst().dropLast()
        while let byte = rest.popFirst() {
            if byte == UInt8(ascii: "%") {
                let digits = String(decoding: rest.prefix(2), as: UTF8.self)
                guard let code = [UInt8](hex: digits)?.first else { throw LogParseError() }
                bytes.append(code)
                rest = rest.dropFirst(2)
            } else {
                bytes.append(byte)
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    package func finish() throws(LogParseError) {
        guard words.isEmpty else { throw LogParseError() }
    }
}

// MARK: - Writing

/// Encodes text as one field.
func quoted(_ text: String) -> String {
    var word: [UInt8] = [UInt8(ascii: "\"")]
    for byte in text.utf8 {
        switch byte {
        case UInt8(ascii: "%"), UInt8(ascii: "\""): word += Array("%\([byte].hex)".utf8)
        case 0x21...0x7E: word.append(byte)
        default: word += Array("%\([byte].hex)".utf8)
        }
    }
    return String(decoding: word, as: UTF8.self) + "\""
}

func word(_ bytes: some Collection<UInt8>) -> String { "x" + bytes.hex }
func word(_ bytes: Bytes32) -> String { word(bytes.bytes) }
/// Encodes certified facts as an extra field, if there are any.
func factsField(_ facts: [UInt8]) -> String { facts.isEmpty ? "" : " " + word(facts) }
func word(_ flag: Bool) -> String { flag ? "1" : "0" }
func word(_ address: IPAddress?) -> String { address.map { "\($0)" } ?? "-" }

/// Encodes a count followed by the fields of each element.
func words<Value>(_ list: [Value], _ write: (Value) -> String) -> String {
    ([String(list.count)] + list.map(write)).joined(separator: " ")
}

/// Returns the length and hash of bytes that a replay only compares and never uses as input.
func digest(_ bytes: [UInt8]) -> String {
    var fingerprint = Fingerprint()
    fingerprint.mix(bytes)
    return "\(bytes.count) \(String(fingerprint.value, radix: 16))"
}
