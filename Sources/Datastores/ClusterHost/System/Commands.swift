import CProcess
import Glibc
import LinuxIO

extension CommandOutput {
    /// Whether the command was executed and exited by itself, successfully or not.
    var hasEnded: Bool { (0..<126).contains(status) && !wasInterrupted && !timedOut }

    /// The last line of stderr, ignoring etcdctl's structured log lines.
    var problem: String {
        if wasInterrupted { return "interrupted" }
        if timedOut { return "timed out" }
        let lines = errors.split(separator: "\n").filter { !$0.hasPrefix("{") }
        return lines.last.map { String($0.prefix(200)) } ?? "exited with status \(status)"
    }

    /// Returns the standard output, or throws the problem of a command that failed.
    @discardableResult
    func require(_ step: String) throws(HostFailure) -> String {
        guard succeeded else { throw HostFailure("\(step): \(problem)") }
        return output
    }
}

/// Enough for a driver program to list 4,096 agents of at most 160 bytes each.
private let outputLimit = 1 << 20

/// Runs a command that must not outlive this process. The status is 127 if it cannot be started.
///
/// - Parameters:
///   - limit: the timeout in milliseconds.
///   - interrupt: a descriptor that kills the command when it becomes readable.
func runCommand(
    _ arguments: [String], environment: [String] = [], limit: Int, interrupt: Int32 = -1
) -> CommandOutput {
    do throws(SystemCallError) {
        return try ChildCommand.capture(
            arguments, environment: ChildProcess.baseEnvironment + environment, limit: outputLimit,
            timeout: .milliseconds(limit), interrupt: interrupt, options: .diesWithThread)
    } catch {
        return CommandOutput(status: 127, errors: "cannot \(error)")
    }
}

/// The same for a program that is given by its path, or by its name in the standard directories.
func runProgram(_ name: String, _ arguments: [String], limit: Int, interrupt: Int32 = -1)
    -> CommandOutput
{
    runCommand([locateProgram(name) ?? name] + arguments, limit: limit, interrupt: interrupt)
}

func copyRecursively(_ path: String, to target: String) throws(HostFailure) {
    try runCommand([locateProgram("cp") ?? "/bin/cp", "-a", path, target], limit: 600_000)
        .require("copy \(path)")
}

/// Deletes a directory of temporary files, if it exists.
package func removeTree(_ path: String) {
    guard fileExists(path) else { return }
    _ = runCommand([locateProgram("rm") ?? "/bin/rm", "-rf", path], limit: 600_000)
}

/// Sends a type and a little-endian number to a supervisor or a watchdog.
func sendControlMessage(_ kind: UInt8, _ number: UInt64, to socket: Int32) {
    let message = [kind] + withUnsafeBytes(of: number.littleEndian) { Array($0) }
    _ = send(socket, message, message.count, Int32(MSG_NOSIGNAL))
}

/// Runs the supervisor loop in the process that ``SupervisedService`` started, and returns the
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
    return withCStrings(Array(list[3...]), ChildProcess.baseEnvironment + receiveEnvironment()) {
        cprocess_supervise(parent, deadline, list[2], $0, $1)
    }
}

/// The maximum size of the environment message. `NO_PROXY` can list many networks.
let environmentLimit = 1 << 16

/// Reads the variables that ``SupervisedService`` queued on the control socket before the start.
private func receiveEnvironment() -> [String] {
    var message = makeReadBuffer(count: environmentLimit)
    guard recv(0, &message, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) == 1,
        message[0] == UInt8(CPROCESS_ENVIRONMENT)
    else { return [] }
    let received = recv(0, &message, environmentLimit, 0)
    return message.prefix(max(received, 0)).dropFirst().split(separator: 0)
        .map { String(decoding: $0, as: UTF8.self) }
}

/// The first argument that makes the binary run as a supervisor.
package let supervisorArgument = "internal-supervise"

/// Returns the path of an executable. A name without a slash is searched in the standard
/// directories.
package func locateProgram(_ name: String) -> String? { ChildCommand.find(name) }

/// Returns the path of a file that matches `name` but is not executable.
package func locateUnexecutable(_ name: String) -> String? {
    let locations = name.contains("/") ? [name] : ChildProcess.searchPath.map { "\($0)/\(name)" }
    return locations.first { location in
        var found = stat()
        return stat(location, &found) == 0 && found.st_mode & S_IFMT == S_IFREG
            && access(location, X_OK) != 0
    }
}
