/// The main process of a systemd unit. While it exists, a probe need not start `systemctl`.
struct UnitProcess {
    private let id: Int
    private let unit: String

    /// - Parameter mainPID: the value of the unit's property MainPID.
    init?(mainPID: (some StringProtocol)?, unit: String) {
        guard let id = mainPID.flatMap({ Int($0) }), id > 0 else { return nil }
        self.id = id
        self.unit = unit
    }

    /// The control group tells the process from a later one with the same ID.
    var isRunning: Bool {
        (try? readText("/proc/\(id)/cgroup")).flatMap { ownUnit(controlGroups: $0) } == unit
    }
}
