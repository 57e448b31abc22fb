import Glibc

/// CoreDNS' configuration, read by the rules of its parser (the package `caddyfile`).
struct Corefile {
    private struct Token {
        let text: String
        let startsLine: Bool
    }

    private var tokens: [Token] = []

    /// - Parameter files: what `import` can refer to, by file name.
    init(_ text: String, importing files: [String: String]) {
        var files = files
        append(text, &files)
    }

    /// Imports each file only once, which ends cycles.
    private mutating func append(_ text: String, _ files: inout [String: String]) {
        var rest = Self.tokens(of: text)[...]
        while let token = rest.popFirst() {
            guard token.startsLine, token.text == "import", let path = rest.popFirst() else {
                tokens.append(token)
                continue
            }
            let pattern = String(path.text.split(separator: "/").last ?? "")
            for name in files.keys.sorted() where fnmatch(pattern, name, 0) == 0 {
                if let imported = files.removeValue(forKey: name) { append(imported, &files) }
            }
        }
    }

    private static func tokens(of text: String) -> [Token] {
        var tokens: [Token] = []
        var word = ""
        var (startsLine, isComment, isQuoted, isEscaped) = (true, false, false, false)
        func endWord() {
            tokens.append(Token(text: word, startsLine: startsLine))
            (word, startsLine, isComment, isQuoted) = ("", false, false, false)
        }
        for scalar in (text + "\n").unicodeScalars {
            if isQuoted {
                if scalar == "\"", !isEscaped {
                    endWord()
                } else {
                    word.unicodeScalars.append(scalar)
                }
                isEscaped = scalar == "\\" && !isEscaped
            } else if scalar.properties.isWhitespace {
                if !word.isEmpty { endWord() }
                if scalar == "\n" { (startsLine, isComment) = (true, false) }
            } else if scalar == "#" || isComment {
                isComment = true
            } else if scalar == "\"", word.isEmpty {
                isQuoted = true
            } else {
                word.unicodeScalars.append(scalar)
            }
        }
        return tokens
    }

    /// Whether a server block for `zone` on port 53 can be added. CoreDNS does not start if that
    /// block exists already, or follows a block without braces. The new block would also override
    /// an operator's `forward ZONE`.
    func acceptsBlock(for zone: String) -> Bool {
        let zone = Self.normalized(zone)
        var depth = 0
        // The zones of the current block that are served on port 53; `nil` between blocks.
        var served: [String]?
        var previous = Token(text: "", startsLine: false)
        for token in tokens {
            defer { previous = token }
            if token.text == "{" {
                depth += 1
            } else if token.text == "}" {
                depth -= 1
                if depth == 0 { served = nil }
            } else if depth == 0 {
                if served != nil, token.startsLine, !previous.text.hasSuffix(",") { return false }
                served = (served ?? []) + [Self.zone(ofKey: token.text)].compactMap { $0 }
                if served?.last == zone { return false }
            } else if previous.text == "forward", !token.startsLine, served?.isEmpty == false,
                Self.normalized(token.text) == zone
            {
                return false
            }
        }
        return depth == 0 && served == nil
    }

    /// Parses `[SCHEME://]ZONE[:PORT][,]`. Returns `nil` unless it is plain DNS on port 53.
    private static func zone(ofKey key: String) -> String? {
        let address = key.trimmingPrefix("dns://").dropLast(key.hasSuffix(",") ? 1 : 0)
        let parts = address.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 1 || parts.count == 2 && Int(parts[1]) == 53 else { return nil }
        return normalized(String(parts[0]))
    }

    private static func normalized(_ zone: String) -> String {
        zone.lowercased() + (zone.hasSuffix(".") ? "" : ".")
    }
}
