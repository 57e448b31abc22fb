import Glibc
import LinuxIO
import ProcessSupport

/// Who starts services on the running system.
package enum ServiceManager {
    case systemd
    case openRC

    /// `nil` where neither runs, as in containers.
    package static var present: ServiceManager? {
        if access("/run/systemd/system", F_OK) == 0 { return .systemd }
        return access("/run/openrc/softlevel", F_OK) == 0 ? .openRC : nil
    }

    /// Starts a service whose files are new, or restarts it.
    package func start(_ name: String) throws(CommandFailure) {
        reload()
        switch self {
        case .systemd:
            try run(["systemctl", "restart", name], fix: "run `journalctl -u \(name)` for details")
        case .openRC:
            try run(
                ["rc-service", name, "restart"], fix: "see \(InstalledService.logFile) for details")
        }
    }

    /// Stops a service if the manager knows it; the manager says on standard error why it did not.
    package func stop(_ name: String) {
        switch self {
        case .systemd: try? run(["systemctl", "stop", name], fix: "")
        case .openRC: try? run(["rc-service", "--ifstarted", name, "stop"], fix: "")
        }
    }

    /// Has the manager read its files again.
    package func reload() {
        guard self == .systemd else { return }
        try? run(["systemctl", "daemon-reload"], fix: "")
    }

    private func run(_ words: [String], fix: String) throws(CommandFailure) {
        let command = words.joined(separator: " ")
        guard let program = ChildProgram.find(words[0]) else {
            throw .operating("\(words[0]) was not found", fix: "run `\(command)` manually")
        }
        let code = try? ChildProgram.run([program] + words.dropFirst(), output: STDERR_FILENO)
        guard code == 0 else { throw .operating("`\(command)` failed", fix: fix) }
    }
}
