import Glibc
import LinuxIO
import MeshBase
import Operations
import ProcessSupport

/// Distinguishes a service that an operator has stopped from one that does not come up.
package enum ServiceState: Sendable {
    case running
    case stopped
    /// Its last start has failed, or has not succeeded yet.
    case failing

    /// - Parameter hasRecordedFailure: takes precedence, because OpenRC reports a service as started
    ///   while its supervisor retries.
    package init(activeState: String, hasRecordedFailure: Bool) {
        if hasRecordedFailure || ["failed", "activating"].contains(where: activeState.hasPrefix) {
            self = .failing
        } else {
            self =
                ["active", "reloading"].contains(where: activeState.hasPrefix) ? .running : .stopped
        }
    }
}

/// The service manager of the running system.
package enum ServiceManager {
    case systemd
    case openRC

    /// `nil` if neither is running, as in containers.
    package static var present: ServiceManager? {
        if access("/run/systemd/system", F_OK) == 0 { return .systemd }
        return access("/run/openrc/softlevel", F_OK) == 0 ? .openRC : nil
    }

    /// Reloads the service's files, then starts or restarts it.
    ///
    /// - Throws: the cause that the node has recorded, or else the manager's failure.
    package func start(_ name: String) throws(CommandFailure) {
        reload()
        let isNode = name == InstalledService.name
        if isNode { StartRecord()?.clear() }
        let result = Result { () throws(CommandFailure) in try restart(name) }
        // OpenRC reports success as soon as its supervisor runs.
        if isNode, let failure = StartRecord.failures().first {
            throw .operating(
                "the service cannot start: \(failure.cause.printable)", fix: failure.fix.printable)
        }
        // A job that fails before the node runs, as for a missing mount, leaves no other trace.
        if isNode, case .failure(let error) = result, state(of: name) == .stopped {
            StartRecord()?.note(error)
        }
        try result.get()
    }

    private func restart(_ name: String) throws(CommandFailure) {
        switch self {
        case .systemd:
            try run(["systemctl", "restart", name], fix: "run `journalctl -u \(name)` for details")
        case .openRC:
            try run(
                ["rc-service", name, "restart"], fix: "see \(InstalledService.logFile) for details")
        }
    }

    /// Whether the system has a service of this name.
    package func has(_ name: String) -> Bool {
        switch self {
        case .systemd:
            let query = ["systemctl", "show", "--property=LoadState", "--value", name]
            return ChildCommand.output(of: query, limit: 4_096)?.hasPrefix("loaded") ?? false
        case .openRC: return access("/etc/init.d/\(name)", F_OK) == 0
        }
    }

    /// Starts a service now and at each boot, and does not wait until it is ready.
    package func enable(_ name: String) throws(CommandFailure) {
        reload()
        let commands: [[String]] =
            switch self {
            case .systemd:
                [["systemctl", "enable", name], ["systemctl", "start", "--no-block", name]]
            case .openRC: [["rc-update", "add", name, "default"], ["rc-service", name, "start"]]
            }
        for words in commands { try run(words, fix: "fix that error, then try again") }
    }

    /// Whether a service is running, or is about to be started again after a crash.
    package func isStarted(_ name: String) -> Bool {
        ["active", "activating", "reloading"].contains(where: activeState(of: name).hasPrefix)
    }

    /// For the node, this includes what it has recorded about its last start.
    package func state(of name: String) -> ServiceState {
        ServiceState(
            activeState: activeState(of: name),
            hasRecordedFailure: name == InstalledService.name && !StartRecord.failures().isEmpty)
    }

    /// In the terms of systemd's property `ActiveState`.
    private func activeState(of name: String) -> String {
        switch self {
        case .systemd:
            let query = ["systemctl", "show", "--property=ActiveState", "--value", name]
            return ChildCommand.output(of: query, limit: 4_096) ?? ""
        case .openRC:
            return access("/run/openrc/started/\(name)", F_OK) == 0 ? "active" : "inactive"
        }
    }

    /// The command with which an operator starts a service.
    package func startCommand(_ name: String) -> String {
        self == .systemd ? "systemctl start \(name)" : "rc-service \(name) start"
    }

    /// Stops a service if it exists. The manager prints any error to standard error.
    package func stop(_ name: String) {
        switch self {
        case .systemd: try? run(["systemctl", "stop", name], fix: "")
        case .openRC: try? run(["rc-service", "--ifstarted", name, "stop"], fix: "")
        }
    }

    /// Reloads the manager's unit files.
    package func reload() {
        guard self == .systemd else { return }
        try? run(["systemctl", "daemon-reload"], fix: "")
    }

    private func run(_ words: [String], fix: String) throws(CommandFailure) {
        let command = words.joined(separator: " ")
        guard let program = ChildCommand.find(words[0]) else {
            throw .operating("\(words[0]) was not found", fix: "run `\(command)` manually")
        }
        let code = try? ChildCommand.run([program] + words.dropFirst(), output: STDERR_FILENO)
        guard code == 0 else { throw .operating("`\(command)` failed", fix: fix) }
    }
}
