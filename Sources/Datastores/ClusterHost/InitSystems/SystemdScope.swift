import Glibc
import LinuxIO

/// Gives a process that outlives the node's service a unit of its own. In the service's control
/// group, systemd would report it as left over at each restart.
package enum SystemdScope {
    /// In milliseconds. While an old board boots from an SD card, systemd can take tens of seconds.
    static let limit: Int = 60_000

    /// Returns a command that runs `command` under the same process ID, in a scope if that is possible.
    static func wrapping(_ command: [String]) -> [String] {
        guard let unit = ownUnit(controlGroups: (try? readText("/proc/self/cgroup")) ?? ""),
            unit.hasPrefix("edgevpn"),
            let program = locateProgram("systemd-run")
        else { return command }
        // At shutdown the node stops first, so that it can still move etcd's leadership.
        let prefix = [
            program, "--scope", "--quiet", "--collect", "--description=edgevpn-swift datastore",
            "--property=Delegate=yes", "--property=TasksMax=infinity", "--property=Before=\(unit)",
            "--",
        ]
        guard isAvailable(probe: runCommand(prefix + ["true"], limit: limit)) else {
            return command
        }
        // Later versions of systemd-run expand variables in the arguments.
        guard !command.contains(where: { $0.contains("$") }) else { return command }
        return prefix + command.map { $0 == "/proc/self/exe" ? "/proc/\(getpid())/exe" : $0 }
    }

    /// Only a rejection means that there are no scopes. If systemd is merely slow, a start that
    /// fails and is retried is better than a datastore in the wrong control group.
    package static func isAvailable(probe: CommandOutput) -> Bool {
        probe.succeeded || probe.isSystemdSlow
    }
}
