import LinuxIO

/// Whether the service manager that ends this process starts it again at once, as for an upgrade.
package enum ServiceRestart {
    /// Asks systemd, the only one that says so. It blocks.
    static var isUnderWay: Bool {
        guard let groups = SystemFile.text("/proc/self/cgroup"),
            let program = ChildProgram.find("systemctl"),
            let jobs = ChildProgram.output(
                of: [program, "list-jobs", "--no-legend"], limit: 65_536)
        else { return false }
        return isUnderWay(groups: groups, jobs: jobs)
    }

    /// - Parameters:
    ///   - groups: as /proc/PID/cgroup has them (cgroups(7)); the last part of a path is the unit.
    ///   - jobs: lines of number, unit, type and state. A restart keeps its type until the old process has
    ///     ended.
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
