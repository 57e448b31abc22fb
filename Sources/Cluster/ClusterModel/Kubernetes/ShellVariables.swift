/// The variables that a service's files assign. It reads the files as text and runs nothing, so
/// conditions and command substitutions have no effect.
struct ShellVariables {
    private(set) var values: [String: String] = [:]

    /// Applies the words of the form `NAME=VALUE`.
    mutating func assign(_ words: [String]) {
        for word in words {
            let name = word.prefix(while: \.isInVariableName)
            guard !name.isEmpty, word.dropFirst(name.count).first == "=" else { continue }
            values[String(name)] = String(word.dropFirst(name.count + 1))
        }
    }

    /// In systemd's format, a value without quotes may contain spaces.
    mutating func assign(environmentFile text: String) {
        let lines = text.replacing("\\\n", with: "").split(separator: "\n")
        assign(lines.map { shellWords($0).joined(separator: " ") })
    }

    /// Replaces `$NAME` and `${NAME}`.
    func expand(_ text: Substring) -> String {
        let parts = text.split(separator: "$", omittingEmptySubsequences: false)
        return parts.dropFirst().reduce(into: String(parts.first ?? "")) { result, part in
            let hasBraces = part.first == "{"
            let body = hasBraces ? part.dropFirst() : part
            let name = body.prefix(while: \.isInVariableName)
            let rest = hasBraces ? body.drop { $0 != "}" }.dropFirst() : body.dropFirst(name.count)
            result += (values[String(name)] ?? "") + rest
        }
    }
}

/// Splits a script into words as a shell does, without quotes and comments.
func shellWords(_ text: Substring) -> [String] {
    var words: [String] = []
    var word: String?
    var quote: Character?
    var rest = text
    while let next = rest.popFirst() {
        if next == quote {
            quote = nil
        } else if next == "\\", quote != "'" {
            guard let escaped = rest.popFirst(), !escaped.isNewline else { continue }
            word = (word ?? "") + String(escaped)
        } else if quote == nil, next == "'" || next == "\"" {
            quote = next
            word = word ?? ""
        } else if quote == nil, next == "#", word == nil {
            rest = rest.drop { !$0.isNewline }
        } else if quote == nil, next.isWhitespace || next == ";" {
            if let complete = word.take() { words.append(complete) }
        } else {
            word = (word ?? "") + String(next)
        }
    }
    return words + [word].compactMap(\.self)
}

extension Character {
    fileprivate var isInVariableName: Bool { isASCII && (isLetter || isNumber || self == "_") }
}
