/// A line of a file that is neither UTF-8, nor UTF-16 with a byte order mark.
package struct EncodingProblem: Error, Hashable, Sendable {
    package let line: Int
}

/// Returns the ``normalizedText(_:)`` of a file that the operator has saved. Only its comments may
/// have another encoding, because a replaced byte would change a value.
package func savedText(_ bytes: [UInt8]) throws(EncodingProblem) -> String {
    let text = normalizedText(bytes)
    for (index, line) in text.split(separator: 10, omittingEmptySubsequences: false).enumerated() {
        let comment = line.indices.first { position in
            line[position] == UInt8(ascii: "#")
                && (position == line.startIndex || line[position - 1] <= UInt8(ascii: " "))
        }
        let code = line[..<(comment ?? line.endIndex)]
        if code.contains(0) || String(validating: code, as: UTF8.self) == nil {
            throw EncodingProblem(line: index + 1)
        }
    }
    return String(decoding: text, as: UTF8.self)
}

/// Converts a file that is valid UTF-16 with a byte order mark to UTF-8, and leaves any other unchanged.
package func utf8Bytes(ofFile bytes: [UInt8]) -> [UInt8] {
    let isBigEndian = bytes.starts(with: [0xFE, 0xFF])
    guard isBigEndian || bytes.starts(with: [0xFF, 0xFE]), bytes.count.isMultiple(of: 2) else {
        return bytes
    }
    let units = stride(from: 2, to: bytes.count, by: 2).map { index in
        let unit = UInt16(bytes[index]) << 8 | UInt16(bytes[index + 1])
        return isBigEndian ? unit : unit.byteSwapped
    }
    return String(validating: units, as: UTF16.self).map { Array($0.utf8) } ?? bytes
}

/// Returns a file's or pasted text as UTF-8 with LF line endings, without invisible characters, and
/// with spaces for no-break spaces. Bytes that are not text stay, so that a parser can report them.
///
/// The result determines the keys of a mesh with an edgevpn token.
package func normalizedText(_ bytes: some Collection<UInt8>) -> [UInt8] {
    let source = utf8Bytes(ofFile: Array(bytes))
    var result: [UInt8] = []
    result.reserveCapacity(source.count)
    var rest = source[...]
    while let byte = rest.first {
        let match =
            byte == 13 || byte >= 0xC2 ? replacements.first { rest.starts(with: $0.old) } : nil
        if let match { result += match.new } else { result.append(byte) }
        rest.removeFirst(match?.old.count ?? 1)
    }
    return result
}

private let replacements: [(old: [UInt8], new: [UInt8])] = [
    ("\r\n", "\n"), ("\r", "\n"), ("\u{A0}", " "), ("\u{202F}", " "), ("\u{FEFF}", ""),
    ("\u{200B}", ""), ("\u{200C}", ""), ("\u{200D}", ""), ("\u{200E}", ""), ("\u{200F}", ""),
    ("\u{2060}", ""),
].map { (old: String, new: String) in (Array(old.utf8), Array(new.utf8)) }
