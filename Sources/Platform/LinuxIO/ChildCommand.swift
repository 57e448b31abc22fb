import CLinux
import Glibc

/// Runs short-lived system commands, and the cleanup process that briefly outlives this one.
package enum ChildCommand {
    /// The directories to search for executables.
    private static let searchPath = [
        "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin",
    ]

    /// Returns the path of the executable `name`, or `nil` if it is not installed.
    package static func find(_ name: String) -> String? {
        searchPath.map { "\($0)/\(name)" }.first { access($0, X_OK) == 0 }
    }

    /// Runs a command to completion with `input` as its standard input. It blocks, so call it on a
    /// background thread.
    ///
    /// - Parameter output: The descriptor for standard output and error, or `nil` to discard both.
    /// - Returns: The exit status, or 128 plus the signal number.
    package static func run(
        _ arguments: [String], input: String = "", output: Int32? = nil
    ) throws(SystemCallError) -> Int32 {
        let (process, pipe) = try start(arguments, output: output)
        send(input, to: pipe)
        return wait(process)
    }

    /// Runs a command to completion and returns its standard output. It blocks, like
    /// ``run(_:input:output:)``.
    ///
    /// - Parameter limit: The approximate number of bytes to keep. The rest is discarded.
    /// - Returns: `nil` if the command failed.
    package static func output(of arguments: [String], limit: Int) -> String? {
        let result = capture(arguments, input: "", limit: limit, includesErrors: false)
        return result?.code == 0 ? result?.text : nil
    }

    /// Runs a program that reads all of `input` before it prints anything.
    ///
    /// - Returns: the first line that the program printed if it failed; `nil` if it succeeded.
    package static func failure(of arguments: [String], input: String = "") -> String? {
        guard let result = capture(arguments, input: input, limit: 4_096, includesErrors: true)
        else { return "the program cannot be started" }
        guard result.code != 0 else { return nil }
        return result.text.split(separator: "\n").first.map(String.init)
            ?? "exit status \(result.code)"
    }

    private static func capture(
        _ arguments: [String], input: String, limit: Int, includesErrors: Bool
    ) -> (code: Int32, text: String)? {
        var ends: [Int32] = [0, 0]
        guard clinux_pipe(&ends) == 0 else { return nil }
        let started = try? start(arguments, output: ends[1], printsErrors: includesErrors)
        close(ends[1])
        defer { close(ends[0]) }
        guard let (process, pipe) = started else { return nil }
        send(input, to: pipe)
        var text: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = read(ends[0], &chunk, chunk.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { break }
            if text.count < limit { text += chunk.prefix(count) }
        }
        return (wait(process), String(decoding: text, as: UTF8.self))
    }

    private static func send(_ input: String, to pipe: Int32) {
        let bytes = Array(input.utf8)
        // If the child has already exited, its exit status reports the failure.
        _ = bytes.isEmpty ? 0 : write(pipe, bytes, bytes.count)
        close(pipe)
    }

    static func wait(_ process: pid_t) -> Int32 {
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0 {
            guard errno == EINTR else { return -1 }
        }
        return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
    }

    /// Spawns a command with a pipe as its standard input and a fixed environment. The child
    /// inherits `kept` under the same number.
    static func start(
        _ arguments: [String], keeping kept: Int32? = nil, output: Int32? = nil,
        printsErrors: Bool = true
    ) throws(SystemCallError) -> (process: pid_t, input: Int32) {
        let name = arguments.first ?? ""
        var ends: [Int32] = [0, 0]
        let piped = clinux_pipe(&ends)
        guard piped == 0 else { throw SystemCallError("create a pipe", code: piped) }
        defer { close(ends[0]) }
        var words: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) } + [nil]
        var environment: [UnsafeMutablePointer<CChar>?] = [
            strdup("PATH=\(searchPath.joined(separator: ":"))"), nil,
        ]
        defer { for word in words + environment { free(word) } }
        let streams: [Int32] = [ends[0], output ?? -1, printsErrors ? output ?? -1 : -1]
        let process = clinux_start(&words, &environment, streams, kept ?? -1)
        guard process > 0 else {
            close(ends[1])
            throw SystemCallError("start \(name)", code: process)
        }
        return (process, ends[1])
    }
}

/// A child process that waits for this process to exit, for any reason, and then cleans up.
///
/// The kernel closes the pipe between the two when this process exits. A lock file stays locked
/// while either process is running.
package final class CleanupGuard: Sendable {
    private let process: pid_t
    private let pipe: Int32
    private let lock: Int32

    /// - Parameters:
    ///   - arguments: The command that calls ``waitForParentExit()`` and then cleans up.
    ///   - lockPath: The lock file. Waits up to `timeout` seconds for a previous guard to release
    ///     it.
    package init(_ arguments: [String], lockPath: String, timeout: Int = 5)
        throws(SystemCallError)
    {
        let opened = try CleanupGuard.lock(lockPath, timeout)
        do throws(SystemCallError) {
            (process, pipe) = try ChildCommand.start(arguments, keeping: opened)
        } catch {
            close(opened)
            throw error
        }
        lock = opened
    }

    /// Waits up to `timeout` seconds for the guard of a previous process to finish its cleanup.
    package static func waitForPreviousGuard(lockPath: String, timeout: Int = 5)
        throws(SystemCallError)
    {
        guard access(lockPath, F_OK) == 0 else { return }
        close(try lock(lockPath, timeout))
    }

    private static func lock(_ path: String, _ timeout: Int) throws(SystemCallError) -> Int32 {
        let opened = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard opened >= 0 else { throw SystemCallError("open \(path)") }
        for attempt in 0... {
            if flock(opened, LOCK_EX | LOCK_NB) == 0 { break }
            guard errno == EWOULDBLOCK, attempt < timeout * 20 else {
                let failure = SystemCallError("lock \(path)")
                close(opened)
                throw failure
            }
            usleep(50_000)
        }
        return opened
    }

    /// Triggers the cleanup and waits for it.
    ///
    /// - Returns: Whether the cleanup succeeded.
    package func release() -> Bool {
        close(pipe)
        let code = ChildCommand.wait(process)
        close(lock)
        return code == 0
    }

    /// Stops the guard without a cleanup.
    package func cancel() {
        kill(process, SIGKILL)
        _ = release()
    }

    /// Called in the guard; returns when the parent has exited. Ignores the signals that a terminal
    /// or a service manager sends to both processes.
    package static func waitForParentExit() {
        for signal in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { Glibc.signal(signal, SIG_IGN) }
        var byte: UInt8 = 0
        while true {
            let count = read(STDIN_FILENO, &byte, 1)
            if count == 0 || count < 0 && errno != EINTR { return }
        }
    }
}
