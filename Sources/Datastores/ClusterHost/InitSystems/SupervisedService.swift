import CProcess
import ClusterModel
import Glibc
import LinuxIO
import MeshBase

/// Runs the datastore under a supervisor process, for machines without an init system.
///
/// The datastore must die with the daemon before READY and outlive it afterward, but a process's
/// parent-death signal cannot be cleared from outside. The daemon therefore starts a supervisor
/// (its own executable, with an empty environment) that clears its own parent-death signal on
/// request. The datastore is the supervisor's child, and keeps its parent-death signal permanently:
///
///     daemon --(death signal until READY)--> supervisor --(death signal always)--> datastore
///
/// The kernel enforces this however either process is killed. Restarting the datastore without the
/// signal after READY would instead cause an outage just as other nodes join. If the supervisor is
/// killed after READY, the datastore dies too, and the daemon (or its next run) restarts it from
/// its data.
package final class SupervisedService: InitSystem {
    private let supervisor: [String]
    private let processFile: String
    private var process: (id: pid_t, isChild: Bool)?
    /// The daemon's end of the control socket, or -1 for an adopted supervisor.
    private var control: Int32 = -1
    /// A pidfd that becomes readable when the supervisor exits.
    private var watch: Int32 = -1
    private let onExit: @Sendable (pid_t) -> Void
    /// The log file as it was before the last start; `nil` if there was none.
    private var earlierLog: stat?
    /// The milliseconds for which ``stop()`` waits before it kills the datastore, if less than usual.
    var shortGrace: Int32?
    private var lastStart: (program: Substring, logFile: String)?

    /// - Parameters:
    ///   - supervisor: the executable and leading arguments that invoke `superviseDatastore`.
    ///   - processFile: stores the supervisor's PID and start time.
    ///   - onExit: called on a separate thread when a supervisor exits.
    package init(
        supervisor: [String], processFile: String, onExit: @escaping @Sendable (pid_t) -> Void
    ) {
        self.supervisor = supervisor
        self.processFile = processFile
        self.onExit = onExit
    }

    package var isRunning: Bool {
        guard let process else { return false }
        return cprocess_start_time(process.id) != 0
    }

    /// The PID of the current supervisor.
    package var processID: pid_t? { process?.id }

    package func start(_ order: ServiceSpec) throws(HostFailure) {
        forget()
        var ends: [Int32] = [-1, -1]
        let type = Int32(SOCK_SEQPACKET.rawValue) | Int32(SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, type, 0, &ends) == 0 else {
            throw HostFailure("socketpair: \(errnoText(errno))")
        }
        lastStart = (order.command.first?.split(separator: "/").last ?? "", order.logFile)
        var log = stat()
        earlierLog = stat(order.logFile, &log) == 0 ? log : nil
        // Sent through the socket, so that only the datastore has them in its environment.
        let variables = Array(order.environment.map { $0 + "\0" }.joined().utf8)
        if !variables.isEmpty {
            let message = [UInt8(CPROCESS_ENVIRONMENT)] + variables
            guard message.count <= environmentLimit,
                Glibc.send(ends[0], message, message.count, Int32(MSG_NOSIGNAL)) > 0
            else {
                for end in ends { close(end) }
                throw HostFailure("the proxy variables exceed \(environmentLimit) bytes")
            }
        }
        let deadline = order.deadline?.nanoseconds ?? 0
        let arguments =
            supervisor + ["\(getpid())", "\(deadline)", order.logFile] + order.command
        let id: pid_t
        do throws(SystemCallError) {
            defer { close(ends[1]) }
            // The calling thread lives as long as the process.
            let options: ChildProcess.Options = [.diesWithThread, .newSession]
            id = try ChildProcess(
                SystemdScope.wrapping(arguments), input: ends[1], options: options
            ).pid
        } catch {
            close(ends[0])
            throw HostFailure("cannot \(error)")
        }
        control = ends[0]
        attach(id, isChild: true)
        guard expect(CPROCESS_STARTED) else {
            stop()
            throw HostFailure("the supervisor did not start")
        }
    }

    package func exitCause(logFile: String) -> String {
        // The supervisor may have rotated the log since the start, also in the middle of a panic.
        var output = ""
        for path in [logFile + ".1", logFile] {
            var file = stat()
            guard stat(path, &file) == 0 else { continue }
            if let earlierLog, earlierLog.st_ino == file.st_ino, earlierLog.st_size <= file.st_size
            {
                output = readCrashOutput(path, from: earlierLog.st_size)
            } else {
                output += readCrashOutput(path)
            }
        }
        return DatastoreLog.exitCause(in: output) ?? "no log"
    }

    package func release() throws(HostFailure) {
        guard let process, isRunning else { throw exitFailure }
        // Written before the release, so that a daemon that dies in between finds the process.
        try writeProcessFile(process.id)
        guard control >= 0 else { return }
        send(CPROCESS_RELEASE, 0)
        guard expect(CPROCESS_RELEASED) else {
            if waitForEnd(milliseconds: 1_000) { throw exitFailure }
            throw HostFailure("the supervisor did not confirm the release")
        }
    }

    /// A datastore can crash between its start and its release.
    private var exitFailure: HostFailure {
        HostFailure(
            lastStart.map { "\($0.program) exited: \(exitCause(logFile: $0.logFile))" }
                ?? "the datastore is not running")
    }

    package func extend(to deadline: BootInstant) {
        send(CPROCESS_DEADLINE, deadline.nanoseconds)
    }

    package func stop() {
        guard let process else { return }
        if isRunning {
            kill(process.id, SIGTERM)
            if let grace = shortGrace, !waitForEnd(milliseconds: grace) {
                // The supervisor exits once it has reaped its child.
                let child = try? readWord("/proc/\(process.id)/task/\(process.id)/children")
                if let child = child.flatMap({ pid_t($0) }) { kill(child, SIGKILL) }
            }
            // The supervisor itself gives the datastore ten seconds.
            if isRunning, !waitForEnd(milliseconds: 15_000) {
                kill(process.id, SIGKILL)
                _ = waitForEnd(milliseconds: 2_000)
            }
        }
        forget()
        unlink(processFile)
    }

    package func adopt(unit: String) -> Bool {
        if isRunning { return true }
        forget()
        guard let text = try? readText(processFile) else { return false }
        let words = text.split(whereSeparator: { $0 == " " || $0 == "\n" })
        guard words.count == 3, let id = pid_t(words[0]), let start = UInt64(words[1]),
            start != 0, bootID == words[2], cprocess_start_time(id) == start
        else { return false }
        attach(id, isChild: false)
        return isRunning
    }

    /// Reaps the supervisor if it is a child, and forgets it.
    package func forget() {
        if control >= 0 { close(control) }
        control = -1
        if watch >= 0 { close(watch) }
        watch = -1
        if let process, process.isChild {
            var status: Int32 = 0
            waitpid(process.id, &status, WNOHANG)
        }
        process = nil
    }

    /// Tracks the process and calls `onExit` when it exits.
    private func attach(_ id: pid_t, isChild: Bool) {
        process = (id, isChild)
        watch = cprocess_watch(id)
        let descriptor = cprocess_watch(id)
        let report = onExit
        guard descriptor >= 0 else { return report(id) }
        startThread(named: "evpn-watch") {
            var set = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            while poll(&set, 1, -1) < 0, errno == EINTR {}
            close(descriptor)
            report(id)
        }
    }

    private func waitForEnd(milliseconds: Int32) -> Bool {
        watch >= 0 && isReadable(watch, within: milliseconds)
    }

    private func send(_ kind: Int, _ number: UInt64) {
        guard control >= 0 else { return }
        sendControlMessage(UInt8(truncatingIfNeeded: kind), number, to: control)
    }

    /// Waits for a message of this type from the supervisor, and skips others. The supervisor
    /// starts only after systemd has created its scope.
    private func expect(_ kind: Int) -> Bool {
        let end = cprocess_boot_time() + UInt64(SystemdScope.limit) * 1_000_000
        while cprocess_boot_time() < end {
            guard isReadable(control, within: 500) else { continue }
            var message = [UInt8](repeating: 0, count: 9)
            let count = cprocess_receive(control, &message, message.count, 0)
            if count <= 0 { return false }
            if Int(message[0]) == kind { return true }
        }
        return false
    }

    private func writeProcessFile(_ id: pid_t) throws(HostFailure) {
        let line = "\(id) \(cprocess_start_time(id)) \(bootID)\n"
        try writeFile(processFile, Array(line.utf8))
    }
}

/// The kernel's boot ID. PIDs and start times are meaningful only within one boot.
var bootID: String {
    let text = (try? readText("/proc/sys/kernel/random/boot_id")) ?? ""
    return String(text.prefix { $0 != "\n" })
}
