import Glibc

/// How an operator controls the node on one machine.
package enum ServiceCommands: Hashable, Sendable {
    case systemd
    case openRC
    /// No service is installed, so the node is started with `up`.
    case manual

    /// Selects the commands by the service files that are installed on this machine.
    package static var current: ServiceCommands {
        let name = InstalledService.name
        let exists = { (path: String) in access(path, F_OK) == 0 }
        let hasUnit = ["/etc", "/usr/lib", "/lib"].contains {
            exists("\($0)/systemd/system/\(name).service")
        }
        let runsOpenRC = !exists("/run/systemd/system") && exists("/run/openrc/softlevel")
        if hasUnit, !runsOpenRC { return .systemd }
        return exists("/etc/init.d/\(name)") ? .openRC : .manual
    }

    /// The command that starts the node.
    package var start: String { command("start") ?? "\(InstalledService.name) up" }

    /// The command that stops the node; `nil` without a service.
    package var stop: String? { command("stop") }

    /// The command that restarts the node; `nil` without a service.
    package var restart: String? { command("restart") }

    /// An instruction to restart the node.
    package var restartAdvice: String {
        "restart the node" + (command("restart").map { " with `\($0)`" } ?? "")
    }

    /// An instruction to read the node's log.
    package var logAdvice: String {
        switch self {
        case .systemd: "read the log with `journalctl -e -u \(InstalledService.name)`"
        case .openRC: "read the log with `tail \(InstalledService.logFile)`"
        case .manual: "read the node's log"
        }
    }

    private func command(_ action: String) -> String? {
        switch self {
        case .systemd: "systemctl \(action) \(InstalledService.name)"
        case .openRC: "rc-service \(InstalledService.name) \(action)"
        case .manual: nil
        }
    }
}
