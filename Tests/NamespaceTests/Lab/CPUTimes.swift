/// The machine's CPU time since boot, in clock ticks (proc_stat(5)).
struct CPUTimes {
    private let total: Int
    /// Idle and niced time. `.scripts/test` nices the simulations, which yield to the labs.
    private let free: Int

    static var current: CPUTimes { CPUTimes(stat: Lab.contents(of: "/proc/stat") ?? "") }

    init(stat: String) {
        // user, nice, system, idle, iowait, irq, softirq, steal
        let ticks: [Int] = stat.prefix { $0 != "\n" }.split(separator: " ").compactMap { Int($0) }
        total = ticks.prefix(8).reduce(0, +)
        free = ticks.count > 3 ? ticks[1] + ticks[3] : 0
    }

    /// Returns the fraction of CPU time that was in use, or 1 if the kernel does not report it.
    func usage(since earlier: CPUTimes) -> Double {
        guard total > earlier.total else { return 1 }
        return 1 - Double(free - earlier.free) / Double(total - earlier.total)
    }
}
