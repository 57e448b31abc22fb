import Glibc

/// A child process that waits for this process to exit, for any reason, and then cleans up.
///
/// The kernel closes the pipe between the two when this process exits. A lock file stays locked
/// while either process is running.
package final class CleanupGuard: Sendable {
    private let process: ChildProcess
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
                throw SystemCallError("lock \(path)", closing: opened)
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
        let code = process.wait()
        close(lock)
        return code == 0
    }

    /// Stops the guard without a cleanup.
    package func cancel() {
        kill(process.pid, SIGKILL)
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
