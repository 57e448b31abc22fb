import LinuxIO

/// Detects whether the service manager is restarting this process, as during an upgrade.
package enum ServiceRestart {
    /// Queries systemd, the only service manager that reports this. Blocks.
    static var isUnderWay: Bool {
        guard let groups = SystemFile.text("/proc/self/cgroup"),
            let program = ChildCommand.find("systemctl"),
            let jobs = ChildCommand.output(
                of: [program, "list-jobs", "--no-legend"], limit: 65_536)
        else { return false }
        return isUnderWay(groups: groups, jobs: jobs)
    }

    /// - Parameter groups: the content of /proc/PID/cgroup (cgroups(7)); a path's last component is
    ///   the unit.
    /// - Parameter jobs: lines of number, unit, type and state. A restart keeps its type until the
    ///   old process has exited.
    package static func isUnderWay(groups: String, jobs: String) -> Bool {
        let units = Set(
            groups.split(separator: "\n").compactMap { $0.split(separator: "/").last }
                .filter { $0.hasSuffix(".service") })
        return jobs.split(separator: "\n").contains { line in
            let words = line.split(separator: " ")
            return words.count >= 3 && units.contains(words[1]) && words[2] == "restart"
        }
    }
}
