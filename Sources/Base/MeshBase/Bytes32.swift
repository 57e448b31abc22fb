/// Thirty-two bytes with value semantics: keys, hashes, identities.
///
/// Comparison is lexicographic over the bytes, the same on every machine.
public struct Bytes32: Hashable, Comparable, Sendable {
    /// Big-endian words, so that comparing words compares bytes.
    @usableFromInline let word0, word1, word2, word3: UInt64

    package init(word0: UInt64, word1: UInt64, word2: UInt64, word3: UInt64) {
        (self.word0, self.word1, self.word2, self.word3) = (word0, word1, word2, word3)
    }

    package static let zero = Bytes32(word0: 0, word1: 0, word2: 0, word3: 0)

    /// Returns `nil` unless `bytes` has exactly 32 bytes.
    @_specialize(where Bytes == [UInt8])
    @_specialize(where Bytes == ArraySlice<UInt8>)
    package init?<Bytes: Collection<UInt8>>(_ bytes: Bytes) {
        guard bytes.count == 32 else { return nil }
        var words = (UInt64(0), UInt64(0), UInt64(0), UInt64(0))
        withUnsafeMutableBytes(of: &words) { $0.copyBytes(from: bytes) }
        self.init(
            word0: UInt64(bigEndian: words.0), word1: UInt64(bigEndian: words.1),
            word2: UInt64(bigEndian: words.2), word3: UInt64(bigEndian: words.3))
    }

    /// Returns `nil` unless `text` is 64 hexadecimal digits of either case.
    package init?(hex text: some StringProtocol) {
        guard let bytes = [UInt8](hex: text) else { return nil }
        self.init(bytes)
    }

    /// The 32 bytes, most significant word first.
    package var bytes: [UInt8] { withBytes { Array($0) } }

    /// Calls `body` with the 32 bytes, without allocating.
    func withBytes<Result>(_ body: (UnsafeRawBufferPointer) -> Result) -> Result {
        let words = (word0.bigEndian, word1.bigEndian, word2.bigEndian, word3.bigEndian)
        return withUnsafeBytes(of: words, body)
    }

    /// The first eight bytes as a big-endian number: a short handle for tables and logs.
    package var prefix64: UInt64 { word0 }

    public func hash(into hasher: inout Hasher) {
        withUnsafeBytes(of: self) { hasher.combine(bytes: $0) }
    }

    public static func < (lhs: Bytes32, rhs: Bytes32) -> Bool {
        if lhs.word0 != rhs.word0 { return lhs.word0 < rhs.word0 }
        if lhs.word1 != rhs.word1 { return lhs.word1 < rhs.word1 }
        if lhs.word2 != rhs.word2 { return lhs.word2 < rhs.word2 }
        return lhs.word3 < rhs.word3
    }
}

extension Bytes32: CustomStringConvertible {
    public var description: String { bytes.hex }
}

/// The identity of a machine in the mesh: its Ed25519 public key.
package struct NodeID: Codable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let bytes: Bytes32

    package init(_ bytes: Bytes32) {
        self.bytes = bytes
    }

    package static func < (lhs: NodeID, rhs: NodeID) -> Bool { lhs.bytes < rhs.bytes }

    /// All 64 hexadecimal digits.
    package var description: String { bytes.description }

    /// The first eight hexadecimal digits, for logs and tables.
    package var short: String { bytes.bytes.prefix(4).hex }
}

extension Bytes32: Codable {
    public init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        let text = try container.decode(String.self)
        guard let value = Bytes32(hex: text) else {
            throw DecodingError.dataCorruptedError(in: container, debugDescription: "not 32 bytes")
        }
        self = value
    }

    public func encode(to encoder: any Encoder) throws { try bytes.hex.encode(to: encoder) }
}
