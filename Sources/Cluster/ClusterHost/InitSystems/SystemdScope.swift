import Glibc
import LinuxIO

/// Gives a process that outlives the node's service a unit of its own. In the service's control
/// group, systemd would report it as left over at each restart.
enum SystemdScope {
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
        guard runCommand(prefix + ["true"], limit: 3_000).succeeded else {
            return command
        }
        // Later versions of systemd-run expand variables in the arguments.
        guard !command.contains(where: { $0.contains("$") }) else { return command }
        return prefix + command.map { $0 == "/proc/self/exe" ? "/proc/\(getpid())/exe" : $0 }
    }
}
