import MeshBase

/// Writes the unprintable characters that JSON allows in a string as `\uXXXX`: DEL, C1 controls,
/// line separators and bidirectional controls. The values stay the same.
package func escapingUnprintableCharacters(inJSON json: [UInt8]) -> [UInt8] {
    guard hasByte(in: json, from: 0x7F, through: 0xFF) else { return json }
    var result = String.UnicodeScalarView()
    for scalar in String(decoding: json, as: UTF8.self).unicodeScalars {
        if scalar.value < 0x7F || scalar.isPrintable {
            result.append(scalar)
        } else {
            // All of them are in the Basic Multilingual Plane.
            let digits = String(0x10000 + scalar.value, radix: 16).dropFirst()
            result.append(contentsOf: "\\u\(digits)".unicodeScalars)
        }
    }
    return Array(String(result).utf8)
}

/// Replaces every string in the output of ``encodeJSON(_:pretty:)`` with its printable form.
package func withPrintableStrings(inJSON json: [UInt8]) -> [UInt8] {
    let backslash = UInt8(ascii: "\\")
    guard hasByte(in: json, from: backslash, through: backslash) else { return json }
    var result: [UInt8] = []
    var rest = json[...]
    while let start = rest.firstIndex(of: backslash) {
        result += rest[..<start]
        let escape = rest[start...].prefix(rest[start...].dropFirst().first == 0x75 ? 6 : 2)
        rest = rest[escape.endIndex...]
        if let scalar = character(of: escape), !scalar.isPrintable {
            result += [backslash] + String(scalar).printable.utf8
        } else {
            result += escape
        }
    }
    return result + rest
}

/// Decodes an escape sequence of RFC 8259 section 7; `nil` if it stands for punctuation.
private func character(of escape: ArraySlice<UInt8>) -> Unicode.Scalar? {
    let text = String(decoding: escape.dropFirst(), as: UTF8.self)
    let short: [String: Unicode.Scalar] = [
        "b": "\u{8}", "f": "\u{C}", "n": "\n", "r": "\r", "t": "\t",
    ]
    return short[text] ?? UInt32(text.dropFirst(), radix: 16).flatMap { Unicode.Scalar($0) }
}

/// This module does not specialize generics, so `contains(where:)` is too slow for a backup.
private func hasByte(in json: [UInt8], from low: UInt8, through high: UInt8) -> Bool {
    json.withUnsafeBytes { bytes in
        for byte in bytes where byte >= low && byte <= high { return true }
        return false
    }
}
