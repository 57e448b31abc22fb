import Foundation

/// A page of the documentation, with the links and anchors that GitHub derives from it.
struct MarkdownPage {
    /// The path below the root of the project.
    let path: String
    let text: String

    /// The README and every page below docs/.
    static func all() throws -> [MarkdownPage] {
        try (["README.md"] + SourceTree.files(in: "docs", suffixes: [".md"])).map {
            MarkdownPage(path: $0, text: try SourceTree.text($0))
        }
    }

    /// The targets of relative links. Each path starts at the root of the project.
    var links: [(path: String, fragment: String?)] {
        let withoutCode = prose.joined(separator: "\n")
            .replacingOccurrences(of: "`[^`]*`", with: "", options: .regularExpression)
        return withoutCode.components(separatedBy: "](").dropFirst()
            .map { $0.prefix { $0 != ")" } }
            .filter { !$0.contains("://") }
            .map { target in
                let parts = target.split(separator: "#", omittingEmptySubsequences: false)
                return (resolve(parts[0]), parts.dropFirst().first.map(String.init))
            }
    }

    /// The fragments that select a heading. A repeated heading gets the suffix -1, -2 and so on.
    var anchors: Set<String> {
        var anchors: Set<String> = []
        for slug in prose.compactMap(Self.slug(ofHeading:)) {
            var (anchor, repeats) = (slug, 0)
            while !anchors.insert(anchor).inserted {
                repeats += 1
                anchor = "\(slug)-\(repeats)"
            }
        }
        return anchors
    }

    /// The line after the heading that `fragment` selects, or after the title.
    func firstLine(under fragment: String?) -> Substring? {
        prose.drop { fragment != nil && Self.slug(ofHeading: $0) != fragment }.dropFirst().first
    }

    /// How often `term` occurs, in any letter case and also across a line break.
    func occurrences(of term: String) -> Int {
        text.lowercased().split(whereSeparator: \.isWhitespace).joined(separator: " ")
            .components(separatedBy: term.lowercased()).count - 1
    }

    /// The lines outside fenced code blocks.
    var prose: [Substring] {
        var isCode = false
        return text.split(separator: "\n").filter { line in
            guard line.drop(while: { $0 == " " }).hasPrefix("```") else { return !isCode }
            isCode.toggle()
            return false
        }
    }

    /// Returns `nil` if `line` is not a heading.
    private static func slug(ofHeading line: Substring) -> String? {
        let title = line.drop { $0 == "#" }
        guard line.hasPrefix("#"), title.first == " " else { return nil }
        return title.dropFirst().lowercased()
            .replacingOccurrences(of: #"\]\([^)]*\)"#, with: "", options: .regularExpression)
            .filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
            .replacing(" ", with: "-")
    }

    private func resolve(_ target: Substring) -> String {
        guard !target.isEmpty else { return path }
        var parts = path.split(separator: "/").dropLast()
        for part in target.split(separator: "/") where part != "." {
            if part == "..", !parts.isEmpty { parts.removeLast() } else { parts.append(part) }
        }
        return parts.joined(separator: "/")
    }
}
