import CProcess
import Glibc

/// The output and exit status of a finished command.
struct CommandOutput: Sendable {
    /// The exit code, 128 + the signal number if the command was killed, or a negative errno if it
    /// could not be run.
    var status: Int
    var output: String
    var errors: String
    var wasInterrupted: Bool
    var timedOut: Bool

    var succeeded: Bool { status == 0 && !wasInterrupted && !timedOut }

    /// Whether the command was executed and exited by itself, successfully or not.
    var hasEnded: Bool { (0..<126).contains(status) && !wasInterrupted && !timedOut }

    /// The last line of stderr, ignoring etcdctl's structured log lines.
    var problem: String {
        if wasInterrupted { return "interrupted" }
        if timedOut { return "timed out" }
        let lines = errors.split(separator: "\n").filter { !$0.hasPrefix("{") }
        return lines.last.map { String($0.prefix(200)) } ?? "exited with status \(status)"
    }
}

/// The base environment of every child. The daemon's environment may contain the token, so it is
/// not inherited.
private let childEnvironment = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"]

/// Enough to list 4,096 agents of at most 160 bytes each.
private let outputLimit = 1 << 20
private let errorLimit = 1 << 14

/// Runs a command to completion. Never pass secrets as arguments, which are visible to every user.
///
/// - Parameters:
///   - limit: the timeout in milliseconds.
///   - interrupt: a descriptor that kills the command when it becomes readable.
func runCommand(
    _ arguments: [String], environment: [String] = [], limit: Int, interrupt: Int32
) -> CommandOutput {
    withCStrings(arguments) { argv in
        withCStrings(childEnvironment + environment) { envp in
            var result = cprocess_result()
            var errors = [CChar](repeating: 0, count: errorLimit)
            var output = [CChar](repeating: 0, count: outputLimit)
            cprocess_run(
                argv, envp, Int32(limit), interrupt, &output, outputLimit, &errors, errorLimit,
                &result)
            return CommandOutput(
                status: Int(result.status), output: text(output, Int(result.out_count)),
                errors: text(errors, Int(result.err_count)),
                wasInterrupted: result.interrupted != 0, timedOut: result.timed_out != 0)
        }
    }
}

private func text(_ buffer: [CChar], _ count: Int) -> String {
    String(decoding: buffer.prefix(count).map { UInt8(bitPattern: $0) }, as: UTF8.self)
}

/// Starts the supervisor on the calling thread, which must live as long as the process.
///
/// - Returns: the process id, or a negative errno.
func startBound(_ arguments: [String], control: Int32) -> pid_t {
    withCStrings(arguments) { argv in
        withCStrings(childEnvironment) { envp in cprocess_start_bound(argv, envp, control) }
    }
}

/// Runs the supervisor loop in the process that ``startBound(_:control:)`` created, and returns the
/// exit code.
///
/// `main` calls this before anything else if the first argument is ``supervisorArgument``.
///
///     internal-supervise PARENT DEADLINE LOG PROGRAM [ARGUMENT ...]
package func superviseDatastore(_ arguments: [String]) -> Int32 {
    let words = arguments.drop { $0 != supervisorArgument }.dropFirst()
    let list = Array(words)
    guard list.count >= 4, let parent = pid_t(list[0]), let deadline = UInt64(list[1]) else {
        return 2
    }
    return withCStrings(Array(list[3...])) { argv in
        withCStrings(childEnvironment + receiveEnvironment()) { envp in
            cprocess_supervise(parent, deadline, list[2], argv, envp)
        }
    }
}

/// The maximum size of the environment message. `NO_PROXY` can list many networks.
let environmentLimit = 1 << 16

/// Reads the variables that ``SupervisedService`` queued on the control socket before the start.
private func receiveEnvironment() -> [String] {
    var message = [UInt8](repeating: 0, count: environmentLimit)
    guard recv(0, &message, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) == 1,
        message[0] == UInt8(CPROCESS_ENVIRONMENT)
    else { return [] }
    let received = recv(0, &message, environmentLimit, 0)
    return message.prefix(max(received, 0)).dropFirst().split(separator: 0)
        .map { String(decoding: $0, as: UTF8.self) }
}

/// The first argument that makes the binary run as a supervisor.
package let supervisorArgument = "internal-supervise"

/// Calls `body` with a null-terminated array of C strings.
private func withCStrings<Result>(
    _ strings: [String], _ body: (UnsafePointer<UnsafeMutablePointer<CChar>?>) -> Result
) -> Result {
    var pointers = strings.map { strdup($0) }
    pointers.append(nil)
    defer { for pointer in pointers { free(pointer) } }
    return body(pointers)
}

/// Returns the path of an executable. A name without a slash is searched in the standard
/// directories.
package func locateProgram(_ name: String) -> String? {
    places(of: name).first { access($0, X_OK) == 0 }
}

/// Returns the path of a file that matches `name` but is not executable.
package func locateUnexecutable(_ name: String) -> String? {
    places(of: name).first { place in
        var found = stat()
        return stat(place, &found) == 0 && found.st_mode & S_IFMT == S_IFREG
            && access(place, X_OK) != 0
    }
}

private func places(of name: String) -> [String] {
    guard !name.contains("/") else { return [name] }
    return ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]
        .map { "\($0)/\(name)" }
}
