import Glibc
import MeshBase

/// The exit statuses (docs/reference/exit-codes.md).
package enum CommandExit: Int32 {
    case done = 0
    case operatingFailure = 1
    case invalidUsage = 2
    case refusedForSafety = 3
    case unreachable = 4
}

/// A command's error message and exit status.
package struct CommandFailure: Error, CustomStringConvertible {
    package var code: CommandExit
    package var description: String
    /// The same failure with its parts apart.
    package let problems: [ConfigError]

    package init(code: CommandExit, description: String) {
        self.code = code
        self.description = description
        problems = [ConfigError(path: "", message: description, fix: "fix that error")]
    }

    private init(_ code: CommandExit, _ label: String, _ problems: [ConfigError]) {
        self.code = code
        description = problems.map { "\(label): \($0)" }.joined(separator: "\n")
        self.problems = problems
    }

    /// An operational failure.
    package static func operating(_ message: String, fix: String, discardCommand: String? = nil)
        -> CommandFailure
    {
        var problem = ConfigError(path: "", message: message, fix: fix)
        problem.discardCommand = discardCommand
        return CommandFailure(.operatingFailure, "error", [problem])
    }

    /// Invalid user input. All errors are reported together.
    package static func invalid(_ problems: [ConfigError]) -> CommandFailure {
        CommandFailure(.invalidUsage, "error", problems)
    }

    package static func usageError(_ path: String, _ message: String, fix: String) -> CommandFailure
    {
        invalid([ConfigError(path: path, message: message, fix: fix)])
    }

    /// A rejected operation that is possible but unsafe.
    package static func refused(_ message: String, fix: String) -> CommandFailure {
        CommandFailure(
            .refusedForSafety, "refused", [ConfigError(path: "", message: message, fix: fix)])
    }
}

package func exitProgram(_ status: CommandExit) -> Never {
    exit(status.rawValue)
}

package func exitProgram(_ failure: CommandFailure) -> Never {
    ProcessLog.print(.error, failure.description)
    exitProgram(failure.code)
}
