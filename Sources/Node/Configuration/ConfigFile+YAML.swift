import MeshBase
import YAML

// A configuration file is a flat mapping whose values are scalars or lists of scalars.
//
// 1. Each line is rewritten as standard YAML, because earlier releases accepted some that is not.
// 2. libyaml parses each top-level entry separately, so that one run reports every syntax error.
// 3. The entries become settings.

extension ConfigFile {
    /// In bytes. No set of options needs more than a few kilobytes.
    package static let sizeLimit: Int = 65_536

    /// Parses `text`. Errors are collected in ``problems``.
    package init(parsing text: String, path: String) {
        self.init(path: path)
        guard text.utf8.count <= Self.sizeLimit else {
            problems = [
                ConfigError(
                    path: path, message: "the file is larger than 64 KiB",
                    fix: "specify the node's configuration file")
            ]
            return
        }
        let lines = standardLines(text)
        let starts = lines.indices.filter { $0 == 0 || startsEntry(lines[$0]) }
        for (start, end) in zip(starts, starts.dropFirst() + [lines.count]) {
            do throws(ConfigError) {
                let entry = lines[start..<end].joined(separator: "\n")
                for document in try readYAMLDocuments(entry, file: path) {
                    try add(document, linesBefore: start)
                }
            } catch {
                var problem = error
                problem.line = min(start + (error.line ?? 1), end)
                problems.append(problem)
            }
        }
    }

    private mutating func add(_ document: YAMLValue, linesBefore: Int) throws(ConfigError) {
        switch document.content {
        case .null, .text: throw document.location.problem("invalid syntax", fix: "use KEY: VALUE")
        case .list:
            throw document.location.problem(
                "the list item has no key", fix: "add KEY: above the list")
        case .mapping(let entries):
            for entry in entries {
                let (values, isList) = try entry.value.optionValues()
                add(
                    key: entry.key, values: values, isList: isList,
                    line: linesBefore + (entry.location.line ?? 1))
            }
        }
    }
}

extension YAMLValue {
    fileprivate func optionValues() throws(ConfigError) -> (values: [String], isList: Bool) {
        switch content {
        case .null, .text(""): return ([], false)
        case .text(let text): return ([text], false)
        case .mapping:
            throw location.problem(
                "nested keys are not supported",
                fix: "remove the indentation, or put the value in quotes")
        case .list(let items):
            var values: [String] = []
            for item in items {
                if case .text(let text) = item.content, !text.isEmpty {
                    values.append(text)
                    continue
                }
                throw item.location.problem(
                    "the list item is \(item.content == .text("") ? "empty" : item.kind)",
                    fix: "use - VALUE, and quote a value that contains brackets")
            }
            return (values, true)
        }
    }
}

private func isBlank(_ character: Character) -> Bool { character == " " || character == "\t" }

private func startsEntry(_ line: String) -> Bool {
    line.first.map { !isBlank($0) && !"-]}".contains($0) } ?? false
}

/// Returns one line of standard YAML for each line of `text`.
///
/// Pasted text often has a common margin, stray document markers and unevenly indented list items.
private func standardLines(_ text: String) -> [String] {
    var margin: Int?
    return text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).map { line in
        let content = line.drop { $0 == " " }
        if content.allSatisfy(isBlank) || content.hasPrefix("#") { return "" }
        let indent = line.utf8.count - content.utf8.count
        let line = line.dropFirst(min(indent, margin ?? indent))
        margin = margin ?? indent
        if ["---", "..."].contains(line.prefix { !isBlank($0) }) { return "" }
        guard content.prefix(while: { !isBlank($0) }) == "-" else {
            return quotingAddresses(in: line)
        }
        return "- " + content.dropFirst().drop(while: isBlank)
    }
}

/// Quotes items such as `::1` and `fd00::` in `KEY: [A, B]`, where libyaml reads the outer colon as
/// the start of a mapping value.
private func quotingAddresses(in line: Substring) -> String {
    guard let open = line.firstIndex(of: "["), let close = line[open...].firstIndex(of: "]"),
        line[..<open].last(where: { !isBlank($0) }) == ":", !line[..<open].contains("#")
    else { return String(line) }
    let items = line[open..<close].dropFirst().split(
        separator: ",", omittingEmptySubsequences: false
    ).map { item in
        let words = item.split(whereSeparator: isBlank)
        guard words.count == 1, let word = words.first, word.hasPrefix(":") || word.hasSuffix(":"),
            !word.contains(where: { "'\"".contains($0) })
        else { return String(item) }
        return "'\(word)'"
    }
    return line[...open] + items.joined(separator: ",") + line[close...]
}
