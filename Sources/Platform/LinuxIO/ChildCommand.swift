import CLinux
import CProcess
import Glibc
import MeshBase

/// Runs short-lived commands to completion. That blocks, so use it on a background thread.
package enum ChildCommand {
    /// Returns the path of the executable `name`, or `nil` if it is not installed. A name with a
    /// slash is not searched for.
    package static func find(
        _ name: String, in directories: [String] = ChildProcess.searchPath
    ) -> String? {
        (name.contains("/") ? [name] : directories.map { "\($0)/\(name)" })
            .first { access($0, X_OK) == 0 }
    }

    /// Runs a command with `input` as its standard input.
    ///
    /// - Parameter output: The descriptor for standard output and error, or `nil` to discard both.
    /// - Returns: The exit status, or 128 plus the signal number.
    package static func run(
        _ arguments: [String], input: String = "", output: Int32? = nil
    ) throws(SystemCallError) -> Int32 {
        let (process, pipe) = try start(arguments, output: output ?? -1, errors: output ?? -1)
        send(input, to: pipe)
        return process.wait()
    }

    /// Returns the first `limit` bytes of a command's standard output, or `nil` if it failed or
    /// is not installed.
    package static func output(of arguments: [String], limit: Int) -> String? {
        guard let program = arguments.first.flatMap({ find($0) }),
            let result = try? capture([program] + arguments.dropFirst(), limit: limit),
            result.succeeded
        else { return nil }
        return result.output
    }

    /// Returns the first line that a command printed if it failed, or `nil` if it succeeded.
    package static func failure(of arguments: [String], input: String = "") -> String? {
        guard let result = try? capture(arguments, input: input, limit: 4_096)
        else { return "the program cannot be started" }
        guard !result.succeeded else { return nil }
        return (result.errors + "\n" + result.output).split(separator: "\n").first.map(String.init)
            ?? "exit status \(result.status)"
    }

    /// Runs a command and collects its output. The command is finished when it exits, even if its
    /// descendants keep its output open.
    ///
    /// - Parameters:
    ///   - input: The command must read all of it before it prints much. `nil` is /dev/null.
    ///   - limit: The number of bytes of standard output to keep.
    ///   - timeout: The time after which the command is killed.
    ///   - interrupt: A descriptor that kills the command when it becomes readable.
    package static func capture(
        _ arguments: [String], environment: [String] = ChildProcess.baseEnvironment,
        input: String? = nil, limit: Int, timeout: Duration? = nil, interrupt: Int32 = -1,
        options: ChildProcess.Options = []
    ) throws(SystemCallError) -> CommandOutput {
        let (output, errors) = (try OutputPipe(limit: limit), try OutputPipe(limit: 1 << 14))
        let (process, pipe) = try start(
            arguments, environment: environment, hasInput: input != nil, output: output.writeEnd,
            errors: errors.writeEnd, options: options)
        if let input { send(input, to: pipe) } else { close(pipe) }
        let exit = cprocess_watch(process.pid)
        defer { if exit >= 0 { close(exit) } }
        let deadline = timeout.map { SystemClock.boot() + $0 }
        var result = CommandOutput(status: 0)
        while true {
            var watched = [output.readEnd, errors.readEnd, interrupt, exit].map {
                pollfd(fd: $0, events: Int16(POLLIN), revents: 0)
            }
            // Without a pidfd (Linux before 5.3), poll for the exit.
            _ = poll(&watched, 4, min(pollTimeout(until: deadline), exit < 0 ? 50 : .max))
            result.wasInterrupted = watched[2].revents != 0
            var status = process.poll()
            result.timedOut = status == nil && pollTimeout(until: deadline) == 0
            if status == nil, result.wasInterrupted || result.timedOut {
                kill(process.pid, SIGKILL)
                status = process.wait()
            }
            output.drain()
            errors.drain()
            guard let status else { continue }
            (result.status, result.output, result.errors) = (Int(status), output.text, errors.text)
            return result
        }
    }

    /// Starts a command with a pipe as its standard input, or /dev/null unless `hasInput`.
    static func start(
        _ arguments: [String], environment: [String] = ChildProcess.baseEnvironment,
        hasInput: Bool = true, output: Int32 = -1, errors: Int32 = -1, keeping kept: Int32 = -1,
        options: ChildProcess.Options = []
    ) throws(SystemCallError) -> (process: ChildProcess, input: Int32) {
        let ends = try openPipe()
        defer { close(ends[0]) }
        do throws(SystemCallError) {
            let process = try ChildProcess(
                arguments, environment: environment, input: hasInput ? ends[0] : -1, output: output,
                errors: errors, keeping: kept, options: options)
            return (process, ends[1])
        } catch {
            close(ends[1])
            throw error
        }
    }

    private static func send(_ input: String, to pipe: Int32) {
        let bytes = Array(input.utf8)
        // If the child has already exited, its exit status reports the failure.
        _ = bytes.isEmpty ? 0 : write(pipe, bytes, bytes.count)
        close(pipe)
    }
}

/// The output and exit status of a finished command.
package struct CommandOutput: Sendable {
    /// The exit status, or 128 plus the signal number.
    package var status: Int
    package var output = ""
    package var errors: String
    package var wasInterrupted = false
    package var timedOut = false

    package init(status: Int, errors: String = "") {
        self.status = status
        self.errors = errors
    }

    package var succeeded: Bool { status == 0 && !wasInterrupted && !timedOut }
}

private func openPipe() throws(SystemCallError) -> [Int32] {
    var ends: [Int32] = [-1, -1]
    let status = clinux_pipe(&ends)
    guard status == 0 else { throw SystemCallError("create a pipe", code: status) }
    return ends
}

/// Keeps the first bytes that a command writes. The write end stays open, so the pipe never reports
/// a hangup.
private final class OutputPipe {
    let readEnd: Int32
    let writeEnd: Int32
    private let limit: Int
    private var bytes: [UInt8] = []

    init(limit: Int) throws(SystemCallError) {
        let ends = try openPipe()
        (readEnd, writeEnd, self.limit) = (ends[0], ends[1], limit)
    }

    deinit {
        close(readEnd)
        close(writeEnd)
    }

    var text: String { String(decoding: bytes, as: UTF8.self) }

    /// Reads what the pipe holds, which is all the remaining output of an exited process.
    func drain() {
        var pending: Int32 = 0
        guard ioctl(readEnd, UInt(FIONREAD), &pending) == 0, pending > 0 else { return }
        var chunk = [UInt8](repeating: 0, count: Int(pending))
        let count = read(readEnd, &chunk, chunk.count)
        bytes += chunk.prefix(max(min(count, limit - bytes.count), 0))
    }
}
