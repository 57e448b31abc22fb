import Foundation

/// One command of a page's `console` blocks, with the output that the page shows for it.
struct DocumentedCommand {
    /// The name before the prompt: a machine, `every` or `build`.
    let location: String
    let text: String
    var shown: [String] = []

    /// Whether `output` is what the page shows, apart from the values that differ between runs.
    ///
    /// A line `...` stands for omitted lines, and the other lines must then appear in order. Without
    /// it the lines must be the same, in any order, because tables are sorted by random IDs. A line
    /// that ends in `...` is a prefix.
    func matches(_ output: String) -> Bool {
        var printed = output.split(separator: "\n").map { Self.masked(String($0)) }
        let isExcerpt = shown.contains("...")
        for line in shown.filter({ $0 != "..." }).map(Self.masked) {
            let index = printed.firstIndex {
                line.hasSuffix(" ...") ? "\($0) ".hasPrefix(line.dropLast(3)) : $0 == line
            }
            guard let index else { return false }
            printed.removeSubrange((isExcerpt ? 0 : index)...index)
        }
        return isExcerpt || printed.isEmpty
    }

    private static let masks: [(pattern: String, name: String)] = [
        (#"\[?\b[0-9a-f]{4}(:[0-9a-f]{0,4}){2,7}(%\w+)?(\]:\d+)?"#, "<address>"),
        (#"\b\d+(\.\d+){3}(:\d+)?"#, "<address>"),
        (#"\b[0-9a-f]{6,64}\b"#, "<id>"),
        (#"\b\d+(\.\d+)? ?(ms|s)\b|\b\d+\.\d{3}\b"#, "<time>"),
        (#"\b\d{5}\b"#, "<port>"),
        (#"\s+"#, " "),
    ]

    private static func masked(_ line: String) -> String {
        masks.reduce(line) {
            $0.replacingOccurrences(of: $1.pattern, with: $1.name, options: .regularExpression)
        }.trimmingCharacters(in: .whitespaces)
    }
}

/// The commands in the code blocks of one Markdown page.
struct DocumentedSession {
    private(set) var commands: [DocumentedCommand] = []
    /// The lines of `sh` blocks, without their comments. They have no prompt and no output.
    private(set) var shellLines: [String] = []

    init(markdown: String) throws {
        var language: Substring?
        for line in markdown.split(separator: "\n") {
            if line.hasPrefix("```") {
                language = language == nil ? line.dropFirst(3) : nil
            } else if language == "sh" {
                shellLines.append(line.prefix { $0 != "#" }.trimmingCharacters(in: .whitespaces))
            } else if language == "console" {
                try add(line)
            }
        }
    }

    private mutating func add(_ line: Substring) throws {
        if let prompt = line.wholeMatch(of: /([a-z]+)[$#] (.+)/) {
            commands.append(DocumentedCommand(location: String(prompt.1), text: String(prompt.2)))
        } else if commands.isEmpty {
            throw LabFailure("output before the first command: \(line)")
        } else {
            commands[commands.count - 1].shown.append(String(line))
        }
    }
}
