import CLinux
import Glibc

/// Short programs of the system, and one child that outlives this process by a moment.
package enum ChildProgram {
    /// Where programs are looked for.
    private static let searchPath = [
        "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin",
    ]

    /// The program called `name`; `nil` when the machine has none.
    package static func find(_ name: String) -> String? {
        searchPath.map { "\($0)/\(name)" }.first { access($0, X_OK) == 0 }
    }

    /// Runs `arguments` with `input` to its end; the exit code, or 128 and more for a signal.
    ///
    /// It blocks: for threads that nobody waits for.
    ///
    /// - Parameter output: where it writes, errors as well; `nil` for nowhere.
    package static func run(
        _ arguments: [String], input: String = "", output: Int32? = nil
    ) throws(SystemCallError) -> Int32 {
        let (process, pipe) = try start(arguments, output: output)
        send(input, to: pipe)
        return wait(process)
    }

    /// Runs `arguments` to their end, and gives what they printed, without their errors.
    ///
    /// It blocks, as ``run(_:input:output:)`` does.
    ///
    /// - Parameter limit: in bytes; what comes well behind is passed over.
    /// - Returns: `nil` unless the program succeeded.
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
        // A reader that went away is told by the exit code.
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

    /// Starts `arguments` with a pipe as its input and a fixed environment, and `kept` under the
    /// same number.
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

/// A child that waits for this process to end, however it ends, and then cleans up.
///
/// The kernel closes the pipe between both when this process is gone; a lock file stays locked as
/// long as either of them lives.
package final class EndGuard: Sendable {
    private let process: pid_t
    private let pipe: Int32
    private let lock: Int32

    /// - Parameters:
    ///   - arguments: the program that calls ``awaitEnd()`` and then cleans up.
    ///   - lockPath: waited for at most `timeout` seconds, while an earlier guard cleans up.
    package init(_ arguments: [String], lockPath: String, timeout: Int = 5)
        throws(SystemCallError)
    {
        let opened = try EndGuard.lock(lockPath, timeout)
        do throws(SystemCallError) {
            (process, pipe) = try ChildProgram.start(arguments, keeping: opened)
        } catch {
            close(opened)
            throw error
        }
        lock = opened
    }

    /// Waits at most `timeout` seconds while the guard of an earlier process cleans up.
    package static func awaitEarlier(lockPath: String, timeout: Int = 5)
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

    /// Lets the guard clean up, and waits until it has.
    ///
    /// - Returns: whether it succeeded.
    package func release() -> Bool {
        close(pipe)
        let code = ChildProgram.wait(process)
        close(lock)
        return code == 0
    }

    /// In the guard: returns when the other process has ended. Signals that a terminal or a service
    /// manager sends to both mean the other one.
    package static func awaitEnd() {
        for signal in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { Glibc.signal(signal, SIG_IGN) }
        var byte: UInt8 = 0
        while true {
            let count = read(STDIN_FILENO, &byte, 1)
            if count == 0 || count < 0 && errno != EINTR { return }
        }
    }
}
