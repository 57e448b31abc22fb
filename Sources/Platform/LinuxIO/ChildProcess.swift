import CLinux
import Glibc

/// A started program. It inherits no environment, no blocked signals, and only the descriptors that
/// it is given. Never pass secrets as arguments, which are visible to every user.
package struct ChildProcess: Sendable {
    package let pid: pid_t

    package struct Options: OptionSet, Sendable {
        package let rawValue: Int

        package init(rawValue: Int) {
            self.rawValue = rawValue
        }

        /// The kernel kills the child when the starting *thread* exits. The child also inherits no
        /// ignored signals.
        package static let diesWithThread = Options(rawValue: CLINUX_DIES_WITH_THREAD)
        package static let newSession = Options(rawValue: CLINUX_NEW_SESSION)
        /// Ctrl-C does not reach the child.
        package static let newProcessGroup = Options(rawValue: CLINUX_NEW_GROUP)
    }

    /// The directories to search for executables.
    package static let searchPath: [String] = [
        "/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin",
    ]
    /// This process's own environment may contain the token.
    package static let baseEnvironment: [String] = ["PATH=" + searchPath.joined(separator: ":")]

    /// Wraps a child that was started by other means.
    package init(pid: pid_t) {
        self.pid = pid
    }

    /// Starts a program. A standard stream that is -1 becomes /dev/null.
    ///
    /// - Parameters:
    ///   - arguments: The program's path and its arguments.
    ///   - environment: `NAME=value` each.
    ///   - kept: A descriptor that the child inherits under the same number.
    package init(
        _ arguments: [String], environment: [String] = baseEnvironment, input: Int32 = -1,
        output: Int32 = -1, errors: Int32 = -1, keeping kept: Int32 = -1, options: Options = []
    ) throws(SystemCallError) {
        pid = withCStrings(arguments, environment) {
            clinux_start($0, $1, [input, output, errors], kept, Int32(options.rawValue))
        }
        guard pid > 0 else { throw SystemCallError("start \(arguments.first ?? "")", code: pid) }
    }

    /// Blocks until the process exits. Returns its exit status, or 128 plus the signal number.
    package func wait() -> Int32 {
        while true {
            if let status = reap(flags: 0) { return status }
        }
    }

    /// Returns what ``wait()`` would, or `nil` if the process is still running.
    package func poll() -> Int32? { reap(flags: WNOHANG) }

    private func reap(flags: Int32) -> Int32? {
        var status: Int32 = 0
        let reaped = waitpid(pid, &status, flags)
        guard reaped > 0 else { return reaped == 0 || errno == EINTR ? nil : 126 }
        return status & 0x7F == 0 ? status >> 8 & 0xFF : 128 + status & 0x7F
    }
}

/// Calls `body` with the two null-terminated arrays that execve(2) takes.
package func withCStrings<Result>(
    _ arguments: [String], _ environment: [String],
    _ body: ([UnsafeMutablePointer<CChar>?], [UnsafeMutablePointer<CChar>?]) -> Result
) -> Result {
    let argv: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) } + [nil]
    let envp: [UnsafeMutablePointer<CChar>?] = environment.map { strdup($0) } + [nil]
    defer { for pointer in argv + envp { free(pointer) } }
    return body(argv, envp)
}
