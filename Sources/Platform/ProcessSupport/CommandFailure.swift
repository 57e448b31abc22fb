import Configuration
import Glibc

/// What the exit code says (docs/reference/exit-codes.md).
package enum CommandExit: Int32 {
    case done = 0
    case operatingFailure = 1
    case userMistake = 2
    case refusedForSafety = 3
}

/// Why a command did not do what it was asked.
package struct CommandFailure: Error, CustomStringConvertible {
    package var code: CommandExit
    package var description: String

    package init(code: CommandExit, description: String) {
        self.code = code
        self.description = description
    }

    /// Something in the world is not as it should be.
    package static func operating(_ message: String, fix: String) -> CommandFailure {
        CommandFailure(code: .operatingFailure, description: "error: \(message); \(fix)")
    }

    /// The user wrote something that cannot be meant; all of it is told at once.
    package static func mistakes(_ problems: [ConfigProblem]) -> CommandFailure {
        let lines = problems.map { "error: \($0)" }
        return CommandFailure(code: .userMistake, description: lines.joined(separator: "\n"))
    }

    package static func mistake(_ path: String, _ message: String, fix: String) -> CommandFailure {
        mistakes([ConfigProblem(path: path, message: message, fix: fix)])
    }

    /// It could be done, and it would be dangerous.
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
