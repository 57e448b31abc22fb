import Cryptography
import MeshBase
import NetAddress

// The values of a WireGuard configuration, as wg(8) and wg-quick(8) read them.

/// Quotes at most 60 characters, so that a wrong file does not flood the error message. Redacts
/// words that may be keys, which a missing line break or `=` can put in any position.
func quoted(_ text: Substring) -> String {
    var result = ""
    var word = ""
    for character in text {
        let isShown = character.unicodeScalars.allSatisfy { $0.value >= 32 && $0.value != 127 }
        if let byte = character.asciiValue, isBase64(byte) {
            word.append(character)
        } else {
            result += shown(word) + (isShown ? "\(character)" : "?")
            word = ""
        }
    }
    result += shown(word)
    return "\"" + result.prefix(60) + (result.count > 60 ? "..." : "") + "\""
}

/// Redacts a word of 22 or more base64 digits, which is half a key.
func shown(_ word: String) -> String { word.utf8.count < 22 ? word : "..." }

func isBase64(_ byte: UInt8) -> Bool {
    (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte)
        || "+/=".utf8.contains(byte)
}

func items(_ value: Substring) -> [Substring] {
    value.split(separator: ",").map(\.trimmed).filter { !$0.isEmpty }
}

func add(_ line: Substring, to lines: inout [String]) {
    if !line.isEmpty { lines.append(String(line)) }
}

func decimal(_ text: Substring) -> Int? {
    guard !text.isEmpty, text.utf8.count <= 9, text.utf8.allSatisfy({ (48...57).contains($0) })
    else { return nil }
    return Int(text)
}

func number32(_ text: Substring) -> UInt32? {
    let isHex = text.lowercased().hasPrefix("0x")
    let digits = isHex ? text.dropFirst(2) : text
    guard let first = digits.utf8.first, first != 43 else { return nil }
    return UInt32(digits, radix: isHex ? 16 : 10)
}

func secretKey(_ text: Substring) -> SecretBytes? {
    guard var bytes = [UInt8](base64: text), bytes.count == SecretBytes.count else { return nil }
    defer { zeroize(&bytes) }
    return SecretBytes(copying: bytes)
}

func interfaceAddress(_ text: Substring) -> InterfaceAddress? {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    guard let first = parts.first, parts.count <= 2, let ip = IPAddress(String(first)),
        !ip.isMulticast, !ip.isUnspecified
    else { return nil }
    let length = parts.count == 2 ? prefixLength(parts[1], of: ip) : ip.bitWidth
    return length.flatMap { InterfaceAddress(ip, prefixLength: $0) }
}

/// Parses a prefix length, or a netmask as ip-address(8) accepts it.
func prefixLength(_ text: Substring, of ip: IPAddress) -> Int? {
    if let length = decimal(text) { return length <= ip.bitWidth ? length : nil }
    guard ip.isIPv4, case .v4(let mask)? = IPAddress(String(text)), ~mask & (~mask &+ 1) == 0 else {
        return nil
    }
    return mask.nonzeroBitCount
}

func netmaskPrefix(_ text: Substring) -> IPPrefix? {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    guard parts.count == 2, let ip = IPAddress(String(parts[0])) else { return nil }
    return prefixLength(parts[1], of: ip).flatMap { IPPrefix(ip, length: $0) }
}

/// Whether `text` is an address, or a hostname of at most 253 characters for getaddrinfo(3).
func isHost(_ text: String) -> Bool {
    if text.contains(":") {
        let bare = text.split(separator: "%", maxSplits: 1)
        return bare.first.map { IPAddress(String($0)) != nil } ?? false
    }
    return text.utf8.count <= 253
        && text.utf8.allSatisfy { byte in
            (48...57).contains(byte) || (65...90).contains(byte) || (97...122).contains(byte)
                || byte == UInt8(ascii: "-") || byte == UInt8(ascii: ".")
                || byte == UInt8(ascii: "_")
        }
}
