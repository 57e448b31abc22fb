import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// A human-readable error from a step on this machine. It never contains a secret.
package struct HostFailure: Error, CustomStringConvertible {
    package let description: String
    /// Whether repeating the step cannot help.
    let isPermanent: Bool
    private let fault: DatastoreFault?

    /// For a report to the coordinator.
    var cause: FailureCause {
        FailureCause(description, fault: fault ?? DatastoreFault(output: description))
    }

    package init(_ description: String, isPermanent: Bool = false, fault: DatastoreFault? = nil) {
        self.fault = fault
        self.description = description
        self.isPermanent = isPermanent
    }
}

/// Describes the service that runs the datastore.
package struct ServiceSpec: Sendable {
    /// The service name in the init system, such as `k3s-agent`.
    package var unit: String
    /// The program's absolute path and its arguments; no secrets.
    package var command: [String]
    package var logFile: String
    /// When the service is killed, on the boot clock, unless it is released or the deadline is
    /// extended. `nil` means no deadline.
    package var deadline: BootInstant?
    /// Whether the service stops with the daemon until it is released.
    package var isBound = true
    /// Additional variables (`NAME=value`) for a supervised process. They may contain secrets.
    package var environment: [String]

    package init(
        unit: String, command: [String], logFile: String, deadline: BootInstant? = nil,
        isBound: Bool = true, environment: [String] = []
    ) {
        self.unit = unit
        self.command = command
        self.logFile = logFile
        self.deadline = deadline
        self.isBound = isBound
        self.environment = environment
    }
}

/// Manages the datastore's process, as a supervised child or as a systemd or OpenRC service. All
/// calls come from one thread that lives as long as the daemon.
package protocol InitSystem: AnyObject {
    /// Makes these services run the start gate before every start, whatever starts them.
    func installStartGates(of units: [String]) throws(HostFailure)
    /// Undoes ``installStartGates(of:)``, including gates from an earlier release, without stopping
    /// anything.
    func uninstallStartGates(of units: [String]) throws(HostFailure)
    /// Starts the service so that it cannot outlive the daemon until `release()`.
    func start(_ order: ServiceSpec) throws(HostFailure)
    /// Lets the service outlive the daemon from now on.
    func release() throws(HostFailure)
    func extend(to deadline: BootInstant)
    /// Stops the service and waits for it to exit.
    func stop()
    /// Takes over a released service from an earlier run of the daemon. Returns whether there was
    /// one.
    func adopt(unit: String) -> Bool
    /// `false` after any exit, even if the init system has restarted the service, until the next
    /// ``start(_:)`` or ``adopt(unit:)``.
    var isRunning: Bool { get }
    /// Returns the line of the service's output that explains its last exit.
    func exitCause(logFile: String) -> String
    /// Returns the last lines of the service's output.
    func latestOutput(logFile: String) -> String
    /// Bounds the service's log, if nothing else does.
    func rotateLog() throws(HostFailure)
    /// The PID that ``SupervisedService`` watches, or `nil` if the init system owns the process.
    var processID: pid_t? { get }
    /// Drops the state of a process that has exited.
    func forget()
}

extension InitSystem {
    package func installStartGates(of units: [String]) throws(HostFailure) {}
    package func uninstallStartGates(of units: [String]) throws(HostFailure) {}

    package func rotateLog() throws(HostFailure) {}

    package func latestOutput(logFile: String) -> String { readLogEnd(logFile, limit: 1 << 15) }

    package func exitCause(logFile: String) -> String {
        DatastoreLog.exitCause(in: readCrashOutput(logFile)) ?? "no log"
    }
}

/// Returns the complete lines at the end of a log.
func readLogLines(_ path: String) -> String {
    let text = readLogEnd(path)
    return fileSize(path) ?? 0 > text.utf8.count ? String(text.drop { !$0.isNewline }) : text
}

/// Returns enough of a log's end to include the line before a stack dump. K3s dumps thousands of
/// goroutines after a fatal error.
func readCrashOutput(_ path: String, from start: off_t = 0) -> String {
    let end = readLogEnd(path, from: start)
    return end.suffix(1 << 16).contains("\ngoroutine ")
        ? readLogEnd(path, from: start, limit: 16 << 20) : end
}

/// Returns the last `limit` bytes of a log.
///
/// - Parameter start: the offset before which nothing is read.
func readLogEnd(_ path: String, from start: off_t = 0, limit: Int = 1 << 20) -> String {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return "" }
    defer { close(descriptor) }
    let end = lseek(descriptor, 0, SEEK_END)
    let first = max(start, end - off_t(limit))
    var bytes = makeReadBuffer(count: max(end - first, 0))
    let filled = pread(descriptor, &bytes, bytes.count, first)
    return String(decoding: bytes.prefix(max(filled, 0)), as: UTF8.self)
}
