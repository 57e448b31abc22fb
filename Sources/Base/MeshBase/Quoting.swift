// Quotes text for the files and commands of other programs.
//
// Their parsers read bytes or code points, so nothing here compares `Character`s: a quotation mark
// and a combining mark form one `Character`, which is not equal to the quotation mark.

extension String {
    /// A YAML scalar on one line (YAML 1.2, section 7.3).
    package var yamlQuoted: String {
        unicodeScalars.contains(where: \.needsYAMLEscape)
            ? doubleQuoted : "'\(escaping(["'": "''"]))'"
    }

    /// A string that JSON and YAML parsers both read.
    package var doubleQuoted: String {
        let parts = escaping(["\\": #"\\"#, "\"": #"\""#]).unicodeScalars.map { scalar -> String in
            guard scalar.needsYAMLEscape else { return String(scalar) }
            return "\\u"
                + [scalar.value >> 8, scalar.value].map { UInt8(truncatingIfNeeded: $0) }.hex
        }
        return "\"\(parts.joined())\""
    }

    /// One literal word for a POSIX shell.
    package var shellQuoted: String { "'\(escaping(["'": #"'\''"#]))'" }

    /// The same, but without quotes where a shell needs none.
    package var shellWord: String {
        let isPlain = allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "-_./:=@,".contains($0))
        }
        return isPlain && !isEmpty ? "\(self)" : shellQuoted
    }

    /// One literal word of a unit's command line (systemd.service(5), "Command lines").
    package var unitQuoted: String {
        let escapes: [Unicode.Scalar: String] = [
            "\\": #"\\"#, "\"": #"\""#, "%": "%%", "$": "$$", "\n": #"\n"#, "\r": #"\r"#,
        ]
        return "\"\(escaping(escapes))\""
    }

    /// Replaces each code point that `escapes` lists.
    package func escaping(_ escapes: [Unicode.Scalar: String]) -> String {
        unicodeScalars.map { escapes[$0] ?? String($0) }.joined()
    }
}

extension Unicode.Scalar {
    /// Control characters, YAML 1.1's other line breaks, the byte order mark and two noncharacters.
    fileprivate var needsYAMLEscape: Bool {
        switch value {
        case ..<0x20, 0x7F...0x9F, 0x2028, 0x2029, 0xFEFF, 0xFFFE, 0xFFFF: true
        default: false
        }
    }
}
