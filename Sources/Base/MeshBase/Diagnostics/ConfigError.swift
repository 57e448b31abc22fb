/// A configuration error with its location and a suggested fix.
package struct ConfigError: Error, Codable, Hashable, Sendable, CustomStringConvertible {
    /// The flag, the environment variable or the file; empty if the message names its subject.
    package var path: String
    /// The 1-based line number in a file.
    package var line: Int?
    /// Describes the error. Never includes a secret value.
    package var message: String
    /// What to write instead.
    package var fix: String
    /// A command line that starts afresh, if the error is a damaged file. `fix` includes it.
    package var discardCommand: String?

    private enum CodingKeys: String, CodingKey { case path, line, message, fix }

    package init(path: String, line: Int? = nil, message: String, fix: String) {
        self.path = path
        self.line = line
        self.message = message
        self.fix = fix
    }

    /// `FILE:LINE: message; fix`.
    package var description: String { "\(descriptionWithoutFix); \(fix)" }

    package var descriptionWithoutFix: String {
        guard !path.isEmpty else { return message }
        return "\(line.map { "\(path):\($0)" } ?? path): \(message)"
    }
}

/// All configuration errors, so that the user can fix them in one pass. The exit status is 2.
package struct ConfigErrors: Error, Hashable, Sendable, CustomStringConvertible {
    package var problems: [ConfigError]

    package init(_ problems: [ConfigError]) {
        self.problems = problems
    }

    /// One line per problem.
    package var description: String {
        problems.map(\.description).joined(separator: "\n")
    }
}
