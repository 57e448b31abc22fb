import MeshBase

/// Joins command-line arguments into record data, restoring the quotes that the shell removed from
/// strings with spaces.
package func recordText(_ type: String, _ words: [String]) -> String {
    let holdsTexts = ["TXT", "CAA", "NAPTR"].contains(type.uppercased())
    return words.map { holdsTexts && $0.unicodeScalars.first != "\"" ? quotedForZone($0) : $0 }
        .joined(separator: " ")
}

/// Quotes `text` for the zone file format, if necessary.
package func quotedForZone(_ text: String) -> String {
    guard
        text.isEmpty
            || text.unicodeScalars.contains(where: { $0 == " " || $0 == "\t" || $0 == "\"" })
    else {
        return text
    }
    let escaped = text.escaping(["\\": #"\\"#, "\"": #"\""#])
    return "\"\(escaped)\""
}

/// Returns the name of a DNS-SD service instance, with its first label escaped.
package func serviceInstance(_ name: String, type: String) -> String {
    let label = name.utf8.reduce(into: "") { text, byte in
        switch byte {
        case UInt8(ascii: "."), UInt8(ascii: "\\"), UInt8(ascii: "\""):
            text += "\\\(Character(Unicode.Scalar(byte)))"
        case 0x21...0x7E: text.unicodeScalars.append(Unicode.Scalar(byte))
        default:
            let digits = String(byte)
            text += "\\" + String(repeating: "0", count: 3 - digits.count) + digits
        }
    }
    return "\(label).\(type)"
}
