// The configuration file is a flat YAML mapping: `key: value`, `key: [a, b]`, or a key followed by
// an indented `- value` list. It supports single-line plain and quoted scalars, and comments. Any
// text that this reader accepts has the same meaning in a YAML parser with string scalars. No
// option needs nesting, anchors, tags or block scalars, so they are rejected with a line number. A
// general parser would link all of Foundation; see
// docs/development/decisions/0002-what-the-daemon-links.md for the figures.

/// One `key: value` of a configuration file; a list has several values.
struct ConfigFileEntry: Hashable {
    var key: String
    var values: [String]
    var isList: Bool
    /// 1-based.
    var line: Int
}

/// Parses `text`, the content of the file at `path`, and appends errors to `problems`.
func parseConfigFile(_ text: String, path: String, problems: inout [ConfigError])
    -> [ConfigFileEntry]
{
    var reader = ConfigFileReader(path: path)
    // No set of options needs more than a few kilobytes.
    guard text.utf8.count <= 65_536 else {
        problems.append(
            ConfigError(
                path: path, message: "the file is larger than 64 KiB",
                fix: "specify the node's configuration file"))
        return []
    }
    for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
        .enumerated()
    {
        reader.read(line, number: index + 1)
    }
    problems += reader.problems
    return reader.entries
}

private struct ConfigFileReader {
    let path: String
    var entries: [ConfigFileEntry] = []
    var problems: [ConfigError] = []
    /// Whether the last entry is a key without a value, so that list items may follow.
    private var acceptsListItems = false
    private var seen: Set<String> = []
    /// The indentation common to all lines, which pasted text often has.
    private var margin: Int?

    init(path: String) {
        self.path = path
    }

    mutating func read(_ line: Substring, number: Int) {
        let content = line.drop { $0 == " " }
        if content.allSatisfy(isBlank) || content.hasPrefix("#") { return }
        let indent = line.utf8.count - content.utf8.count
        let line = line.dropFirst(min(indent, margin ?? indent))
        margin = margin ?? indent
        if ["---", "..."].contains(line.prefix { !isBlank($0) }) { return }
        if content.hasPrefix("\t") {
            addError(number, "the line is indented with a tab", fix: "indent with spaces")
        } else if content.first == "-", content.dropFirst().first.map(isBlank) ?? true {
            readItem(content.dropFirst(), number: number)
        } else if content.startIndex != line.startIndex {
            addError(
                number, "nested keys are not supported",
                fix: "remove the indentation")
        } else {
            readPair(line, number: number)
        }
    }

    private mutating func readItem(_ text: Substring, number: Int) {
        guard acceptsListItems, let last = entries.indices.last else {
            addError(
                number, "the list item has no key", fix: "add KEY: above the list")
            return
        }
        guard let value = scalar(text, number: number) else { return }
        guard !value.isEmpty else {
            addError(number, "the list item is empty", fix: "use - VALUE, or remove the line")
            return
        }
        entries[last].values.append(value)
        entries[last].isList = true
    }

    private mutating func readPair(_ line: Substring, number: Int) {
        acceptsListItems = false
        guard let colon = line.firstIndex(of: ":"),
            line[line.index(after: colon)...].first.map(isBlank) ?? true
        else {
            addError(number, "invalid syntax", fix: "use KEY: VALUE")
            return
        }
        let key = String(line[..<colon])
        guard !key.isEmpty, key.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
            addError(number, "the key is missing or invalid", fix: "use KEY: VALUE")
            return
        }
        guard seen.insert(key).inserted else {
            addError(number, "duplicate key \(quoted(key))", fix: "remove one of the two")
            return
        }
        let rest = line[line.index(after: colon)...].drop(while: isBlank)
        if rest.hasPrefix("[") {
            guard let values = flowList(rest, number: number) else { return }
            entries.append(ConfigFileEntry(key: key, values: values, isList: true, line: number))
            return
        }
        guard let value = scalar(rest, number: number) else { return }
        acceptsListItems = value.isEmpty && !rest.hasPrefix("\"") && !rest.hasPrefix("'")
        entries.append(
            ConfigFileEntry(
                key: key, values: value.isEmpty ? [] : [value], isList: false, line: number))
    }

    /// Parses one scalar with an optional trailing comment. A missing value is an empty string.
    private mutating func scalar(_ text: Substring, number: Int) -> String? {
        let text = text.drop(while: isBlank)
        guard let first = text.first, first != "#" else { return "" }
        if first == "\"" || first == "'" {
            guard let (value, rest) = quotedScalar(text) else {
                addError(
                    number, "unterminated quote or unknown escape sequence",
                    fix: "close the quote; in double quotes, escape with \\\\ and \\\"")
                return nil
            }
            let behind = rest.drop(while: isBlank)
            guard behind.isEmpty || behind.hasPrefix("#") else {
                addError(number, "unexpected text after the quoted value", fix: "remove it")
                return nil
            }
            return value
        }
        let value = withoutComment(text)
        if "[{&*!|>%@`,?".contains(first) || value.hasSuffix(":") || value.contains(": ") {
            addError(
                number, "unsupported YAML syntax in the value",
                fix: "use a plain value, or put it in quotes")
            return nil
        }
        // An unquoted null means no value (YAML 1.2 section 10.3.2).
        return ["null", "Null", "NULL", "~"].contains(value) ? "" : value
    }

    private mutating func flowList(_ text: Substring, number: Int) -> [String]? {
        let body = withoutComment(text)
        guard body.hasSuffix("]") else {
            addError(number, "the list has no closing bracket on this line", fix: "use [A, B]")
            return nil
        }
        var values: [String] = []
        let items = body.dropFirst().dropLast()
        if items.allSatisfy(isBlank) { return [] }
        for item in items.split(separator: ",", omittingEmptySubsequences: false) {
            // A port in an IPv6 address needs brackets, and those need quotes inside a list.
            guard let value = scalar(item, number: number) else { return nil }
            guard !value.isEmpty else {
                addError(number, "the list has an empty item", fix: "use [A, B]")
                return nil
            }
            values.append(value)
        }
        return values
    }

    private mutating func addError(_ line: Int, _ message: String, fix: String) {
        problems.append(ConfigError(path: path, line: line, message: message, fix: fix))
    }
}

private func isBlank(_ character: Character) -> Bool { character == " " || character == "\t" }

/// Strips a comment, which starts at a `#` after a space (YAML 1.2 section 6.6).
private func withoutComment(_ text: Substring) -> String {
    var end = text.startIndex
    var previous: Character = " "
    var index = text.startIndex
    while index < text.endIndex, !(text[index] == "#" && isBlank(previous)) {
        previous = text[index]
        index = text.index(after: index)
        if !isBlank(previous) { end = index }
    }
    return String(text[..<end])
}

/// Returns the content of a single- or double-quoted scalar, and the text after it.
private func quotedScalar(_ text: Substring) -> (value: String, rest: Substring)? {
    guard let quote = text.first else { return nil }
    var value = ""
    var rest = text.dropFirst()
    while let character = rest.popFirst() {
        switch (character, quote) {
        case ("'", "'"):
            guard rest.first == "'" else { return (value, rest) }
            value.append("'")
            rest = rest.dropFirst()
        case ("\"", "\""): return (value, rest)
        case ("\\", "\""):
            guard let escaped = rest.popFirst(), "\\\"/".contains(escaped) else { return nil }
            value.append(escaped)
        default: value.append(character)
        }
    }
    return nil
}
