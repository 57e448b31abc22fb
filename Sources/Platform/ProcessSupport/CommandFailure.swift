import Configuration
import Glibc

/// The exit statuses (docs/reference/exit-codes.md).
package enum CommandExit: Int32 {
    case done = 0
    case operatingFailure = 1
    case invalidUsage = 2
    case refusedForSafety = 3
}

/// A command's error message and exit status.
package struct CommandFailure: Error, CustomStringConvertible {
    package var code: CommandExit
    package var description: String

    package init(code: CommandExit, description: String) {
        self.code = code
        self.description = description
    }

    /// An operational failure.
    package static func operating(_ message: String, fix: String) -> CommandFailure {
        CommandFailure(code: .operatingFailure, description: "error: \(message); \(fix)")
    }

    /// Invalid user input. All errors are reported together.
    package static func mistakes(_ problems: [ConfigError]) -> CommandFailure {
        let lines = problems.map { "error: \($0)" }
        return CommandFailure(code: .invalidUsage, description: lines.joined(separator: "\n"))
    }

    package static func usageError(_ path: String, _ message: String, fix: String) -> CommandFailure
    {
        mistakes([ConfigError(path: path, message: message, fix: fix)])
    }

    /// A rejected operation that is possible but unsafe.
    package static func refused(_ message: String, fix: String) -> CommandFailure {
        CommandFailure(code: .refusedForSafety, description: "refused: \(message); \(fix)")
    }
}

package func exitProgram(_ status: CommandExit) -> Never {
    exit(status.rawValue)
}

package func exitProgram(_ failure: CommandFailure) -> Never {
    printError(failure.description)
    exitProgram(failure.code)
}
