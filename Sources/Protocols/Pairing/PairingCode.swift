import Cryptography
import MeshBase

/// The code that a new machine shows and the user enters on a member.
///
/// The short form has eight digits: two locate the machine, five are the secret, and one is a check
/// digit. The long form appends the machine's public key.
package struct PairingCode: Hashable, Sendable {
    /// Uppercase letters and digits.
    package let digits: String
    /// The machine's public signing key; `nil` if only the short form is known.
    package var key: NodeID?

    package static let digitCount = 8
    /// 32 bytes in digits of five bits.
    static let keyDigitCount = 52
    /// Crockford's base 32: no I, L, O, which are read as 1 and 0, and no U.
    private static let alphabet = Array("0123456789ABCDEFGHJKMNPQRSTVWXYZ".utf8)

    /// Generates a random code.
    package init(key: NodeID, random: inout SeededGenerator) {
        let values = (0..<PairingCode.digitCount - 1).map { _ in
            UInt8.random(in: 0..<32, using: &random)
        }
        digits = PairingCode.text(values + [PairingCode.checkDigit(values)])
        self.key = key
    }

    /// Parses either form, ignoring case, whitespace and hyphens.
    package init(parsing text: String) throws(PairingCodeError) {
        var values: [UInt8] = []
        for character in text.utf8.prefix(256) where !" -\n\r\t".utf8.contains(character) {
            guard let value = PairingCode.value(of: character) else { throw .invalidCharacter }
            values.append(value)
        }
        let short = Array(values.prefix(PairingCode.digitCount))
        let rest = values.dropFirst(PairingCode.digitCount)
        guard short.count == PairingCode.digitCount,
            rest.isEmpty || rest.count == PairingCode.keyDigitCount
        else { throw .wrongLength(values.count) }
        guard PairingCode.checkDigit(Array(short.dropLast())) == short.last else {
            throw .misspelled
        }
        digits = PairingCode.text(short)
        guard !rest.isEmpty else { return }
        guard let bytes = PairingCode.bytes(Array(rest)) else { throw .misspelled }
        key = NodeID(bytes)
    }

    /// The short form as it is shown: `K7QM-3F9X`.
    package var short: String { "\(digits.prefix(4))-\(digits.dropFirst(4))" }

    /// The long form, using only characters of the QR code alphanumeric mode.
    package var long: String {
        guard let key else { return digits }
        var values: [UInt8] = []
        var accumulator: UInt32 = 0
        var bits: UInt32 = 0
        for byte in key.bytes.bytes {
            accumulator = accumulator << 8 | UInt32(byte)
            bits += 8
            while bits >= 5 {
                bits -= 5
                values.append(UInt8(accumulator >> bits & 31))
            }
        }
        values.append(UInt8(accumulator << (5 - bits) & 31))
        return digits + PairingCode.text(values)
    }

    /// The part of the code that identifies the machine and may be sent in the clear.
    var locator: [UInt8] { Array(digits.utf8.prefix(2)) }

    /// The weights are odd, so any single wrong digit is detected.
    private static func checkDigit(_ values: [UInt8]) -> UInt8 {
        var sum = 0
        for (index, value) in values.enumerated() { sum += (2 * index + 1) * Int(value) }
        return UInt8(sum % 32)
    }

    private static func text(_ values: [UInt8]) -> String {
        String(decoding: values.map { alphabet[Int($0)] }, as: UTF8.self)
    }

    private static func value(of character: UInt8) -> UInt8? {
        let capital = (97...122).contains(character) ? character & 0xDF : character
        let meant: UInt8 =
            switch capital {
            case UInt8(ascii: "I"), UInt8(ascii: "L"): UInt8(ascii: "1")
            case UInt8(ascii: "O"): UInt8(ascii: "0")
            default: capital
            }
        return alphabet.firstIndex(of: meant).map { UInt8($0) }
    }

    private static func bytes(_ values: [UInt8]) -> Bytes32? {
        var bytes: [UInt8] = []
        var accumulator: UInt32 = 0
        var bits: UInt32 = 0
        for value in values {
            accumulator = accumulator << 5 | UInt32(value)
            bits += 5
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(truncatingIfNeeded: accumulator >> bits))
        }
        guard accumulator & (1 << bits - 1) == 0 else { return nil }
        return Bytes32(bytes)
    }
}

/// The reason that a string is not a valid pairing code.
package enum PairingCodeError: Error, Hashable, Sendable, CustomStringConvertible {
    case invalidCharacter
    case wrongLength(Int)
    case misspelled

    package var description: String {
        switch self {
        case .invalidCharacter: "a pairing code contains only letters and digits"
        case .wrongLength(let count): "a pairing code has 8 characters, not \(count)"
        case .misspelled: "the pairing code contains a typo"
        }
    }
}
