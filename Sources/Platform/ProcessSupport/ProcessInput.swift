import FoundationEssentials
import Glibc

/// A copy of the process's arguments and environment, whose originals are scrubbed of tokens.
///
/// Other processes can read both for as long as this one runs, and children inherit the
/// environment. So the program first copies them and overwrites the tokens in place.
package struct ProcessInput {
    /// Without the program name.
    package let arguments: [String]
    /// The original environment, including the tokens.
    package let environment: [String: String]
    /// Whether a token was passed on the command line.
    package let hadTokenArgument: Bool

    private static let tokenVariables = ["EDGEVPN_TOKEN", "EDGEVPNTOKEN", "EDGEVPN_API_TOKEN"]

    /// Captured on first use, which is at the start of the program.
    package static let current = take()

    private static func take() -> ProcessInput {
        let arguments = Array(CommandLine.arguments.dropFirst())
        let environment = ProcessInfo.processInfo.environment
        for name in tokenVariables {
            if let value = getenv(name) { memset(value, 0, strlen(value)) }
            unsetenv(name)
        }
        return ProcessInput(
            arguments: arguments, environment: environment,
            hadTokenArgument: overwriteTokenArguments())
    }

    /// Overwrites what follows `--token` and `--token=` in the memory that /proc shows.
    private static func overwriteTokenArguments() -> Bool {
        var found = false
        var nextIsToken = false
        for index in 1..<max(1, Int(CommandLine.argc)) {
            guard let argument = CommandLine.unsafeArgv[index] else { break }
            let text = String(cString: argument)
            var secret: UnsafeMutablePointer<Int8>?
            if nextIsToken {
                secret = argument
            } else if text.hasPrefix("--token=") {
                secret = argument + "--token=".utf8.count
            }
            nextIsToken = !nextIsToken && text == "--token"
            if let secret {
                memset(secret, Int32(UInt8(ascii: "x")), strlen(secret))
                found = true
            }
        }
        return found
    }
}
