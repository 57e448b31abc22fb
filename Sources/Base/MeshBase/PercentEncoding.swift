/// Percent-encodes everything but the unreserved characters (RFC 3986 section 2.3).
package func percentEncode(_ part: String) -> String {
    var result = ""
    for byte in part.utf8 {
        switch byte {
        case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
            UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "-"), UInt8(ascii: "."),
            UInt8(ascii: "_"), UInt8(ascii: "~"):
            result.unicodeScalars.append(Unicode.Scalar(byte))
        default:
            result += "%" + [byte].hex.uppercased()
        }
    }
    return result
}

/// Undoes ``percentEncode(_:)``; `nil` for a broken escape or for bytes that are not UTF-8.
package func percentDecode(_ part: Substring) -> String? {
    var bytes: [UInt8] = []
    var rest = part.utf8
    while let byte = rest.popFirst() {
        guard byte == UInt8(ascii: "%") else {
            bytes.append(byte)
            continue
        }
        guard let escaped = [UInt8](hex: String(decoding: rest.prefix(2), as: UTF8.self))?.first
        else { return nil }
        bytes.append(escaped)
        rest = rest.dropFirst(2)
    }
    return String(validating: bytes, as: UTF8.self)
}
