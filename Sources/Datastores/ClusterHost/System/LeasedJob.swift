import CProcess
import Glibc
import LinuxIO
import MeshBase

/// A command that runs under a lease. A watchdog process (job.c) kills it and all its descendants
/// before the lease can pass to another machine, even if this process is killed or stopped.
package final class LeasedJob {
    private let watchdog: ChildProcess
    private let control: Int32
    private var end: End?

    package enum End: Hashable, Sendable {
        /// The job exited by itself or on request, with this exit code or 128 + the signal number.
        case ended(Int32)
        /// The job was signaled because the lease was expiring, so its exit code is meaningless.
        /// Also used if the watchdog was killed and the outcome is unknown.
        case lost
    }

    /// Starts a user's command.
    ///
    /// - Parameters:
    ///   - arguments: the program, searched in PATH, and its arguments.
    ///   - environment: `NAME=value` each.
    ///   - deadline: when the job is killed.
    /// - Throws: the system's message for the call that failed.
    package init(
        _ arguments: [String], environment: [String], deadline: BootInstant
    ) throws(HostFailure) {
        var ends: [Int32] = [-1, -1]
        guard
            socketpair(AF_UNIX, Int32(SOCK_SEQPACKET.rawValue | SOCK_CLOEXEC.rawValue), 0, &ends)
                == 0
        else { throw HostFailure(errnoText(errno)) }
        let started = withCStrings(arguments, environment) {
            cprocess_start_job($0, $1, ends[1], deadline.nanoseconds)
        }
        close(ends[1])
        guard started > 0 else {
            close(ends[0])
            throw HostFailure(errnoText(-started))
        }
        watchdog = ChildProcess(pid: started)
        control = ends[0]
    }

    deinit { close(control) }

    /// Blocks for up to `limit`, and returns the job's outcome, or `nil` if it is still running.
    package func hasEnded(within limit: Duration = .zero) -> End? {
        // The socket hangs up when both the watchdog and its guard exit, after all descendants.
        var hangUp = pollfd(fd: control, events: 0, revents: 0)
        if end == nil, poll(&hangUp, 1, Int32(clamping: limit.clampedNanoseconds / 1_000_000)) > 0,
            hangUp.revents & Int16(POLLHUP) != 0
        {
            let code = watchdog.wait()
            end = lastWatchdogMessage == CPROCESS_ENDED ? .ended(code) : .lost
        }
        return end
    }

    /// The type of the last message from the watchdog, or 0 if it was killed.
    private var lastWatchdogMessage: Int {
        var message = [UInt8](repeating: 0, count: 9)
        let count = cprocess_receive(control, &message, message.count, Int32(MSG_DONTWAIT))
        return count > 0 ? Int(message[0]) : 0
    }

    package func extend(to deadline: BootInstant) {
        sendMessage("D", deadline.nanoseconds)
    }

    /// Sends SIGTERM to the job and its descendants.
    package func terminate() { sendMessage("T", 0) }

    package func kill() { sendMessage("K", 0) }

    private func sendMessage(_ kind: Unicode.Scalar, _ number: UInt64) {
        // Ignore errors: if the watchdog is gone, so is the job.
        sendControlMessage(UInt8(ascii: kind), number, to: control)
    }
}
