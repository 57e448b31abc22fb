import Foundation

/// A snapshot of some processes and their children, such as nodes and their root helpers.
struct ProcessFamily {
    private var members: [Int32] = []
    /// Includes the threads and children that have exited.
    private(set) var cpuSeconds: Double = 0

    init(of parents: [Int32]) {
        for case let process?
            in ((try? FileManager.default.contentsOfDirectory(atPath: "/proc")) ?? []).map({
                Int32($0)
            })
        {
            let words =
                Machine.text("/proc/\(process)/stat").split(separator: ")").last?.split(
                    separator: " ") ?? []
            guard words.count > 14,
                parents.contains(process) || parents.contains(Int32(words[1]) ?? 0)
            else { continue }
            let fields = words.map { Double($0) ?? 0 }
            members.append(process)
            cpuSeconds += Self.cpuClock(of: process) ?? (fields[11] + fields[12]) / 100
            cpuSeconds += (fields[13] + fields[14]) / 100
        }
    }

    /// The 10 ms ticks of `stat` are too coarse for the start of a process.
    private static func cpuClock(of process: Int32) -> Double? {
        var clock: clockid_t = 0
        var time = timespec()
        guard clock_getcpuclockid(process, &clock) == 0, clock_gettime(clock, &time) == 0 else {
            return nil
        }
        return Double(time.tv_sec) + Double(time.tv_nsec) / 1e9
    }

    var writtenBytes: Double { sum("write_bytes", in: "io") }

    /// Sums a field of smaps_rollup.
    func megabytes(_ field: String) -> Double { sum(field, in: "smaps_rollup") * 1_024 / 1e6 }

    private func sum(_ field: String, in file: String) -> Double {
        members.reduce(0) { sum, process in
            let words = Machine.text("/proc/\(process)/\(file)").split(
                whereSeparator: \.isWhitespace)
            let value = words.drop { $0 != field + ":" }.dropFirst().first.flatMap { Double($0) }
            return sum + (value ?? 0)
        }
    }
}
