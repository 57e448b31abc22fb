import Configuration

/// Returns `NAME=VALUE` lines that have the same meaning for systemd's `EnvironmentFile=` and for a shell.
///
/// - Parameter reserved: variables that the node sets itself. Each is dropped with a warning.
func environmentLines(
    _ variables: [Located<String>], reserved: Set<String>, _ notes: inout KairosDiagnostics
) -> [String] {
    variables.compactMap { variable in
        let name = variable.name
        if reserved.contains(name) {
            notes.warn(variable, "the mesh sets this variable itself", fix: "remove it")
            return nil
        }
        guard name.first?.isNumber == false,
            name.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") })
        else {
            notes.warn(
                variable, "has no effect: invalid variable name",
                fix: "use letters, digits and _, and do not start with a digit")
            return nil
        }
        let scalars = variable.value.unicodeScalars
        // The second test protects the comments that delimit these lines in the operator's file.
        guard !scalars.contains(where: { $0.value < 0x20 && $0 != "\n" && $0 != "\t" }),
            !variable.value.contains("# edgevpn-swift:")
        else {
            notes.fail(
                variable, "the value contains a control character or \"# edgevpn-swift:\"",
                fix: "remove that; only line feeds and tabs are allowed")
            return nil
        }
        guard scalars.contains("'") else { return "\(name)='\(variable.value)'" }
        // systemd does not understand the shell's '\''. In double quotes, both unescape the same characters.
        let escaped = scalars.map { "\\\"$`".unicodeScalars.contains($0) ? "\\\($0)" : "\($0)" }
        return "\(name)=\"\(escaped.joined())\""
    }
}

/// Splits a command line into words. Quotes keep spaces within a word.
func commandWords(of text: String) -> [String] {
    var words: [String] = []
    var word: String?
    var quote: Unicode.Scalar?
    for character in text.unicodeScalars {
        if character == quote {
            quote = nil
        } else if quote == nil, character == "\"" || character == "'" {
            quote = character
            word = word ?? ""
        } else if quote == nil, character.properties.isWhitespace {
            if let word { words.append(word) }
            word = nil
        } else {
            word = (word ?? "") + String(character)
        }
    }
    return words + [word].compactMap(\.self)
}
