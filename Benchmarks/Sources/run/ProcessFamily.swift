import Foundation

/// A snapshot of some processes and their children, such as nodes and their root helpers.
struct ProcessFamily {
    /// The fields of /proc/PID/stat after the name, by PID.
    private var members: [Int32: [Double]] = [:]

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
            members[process] = words.map { Double($0) ?? 0 }
        }
    }

    /// Includes the threads and children that have exited.
    var cpuSeconds: Double { members.values.flatMap { $0[11...14] }.reduce(0, +) / 100 }

    var writtenBytes: Double { sum("write_bytes", in: "io") }

    /// Sums a field of smaps_rollup.
    func megabytes(_ field: String) -> Double { sum(field, in: "smaps_rollup") * 1_024 / 1e6 }

    private func sum(_ field: String, in file: String) -> Double {
        members.keys.reduce(0) { sum, process in
            let words = Machine.text("/proc/\(process)/\(file)").split(
                whereSeparator: \.isWhitespace)
            let value = words.drop { $0 != field + ":" }.dropFirst().first.flatMap { Double($0) }
            return sum + (value ?? 0)
        }
    }
}
