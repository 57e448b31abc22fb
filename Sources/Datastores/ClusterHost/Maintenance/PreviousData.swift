import Glibc
import LinuxIO

/// Data that a rejoin, a restore or an adoption renamed. The node never deletes it.
package struct PreviousData: Codable, Hashable, Sendable {
    package var path: String
    /// `nil` if measuring took too long.
    package var sizeBytes: UInt64?
    /// `nil` if that is unknown.
    package var secondsSinceLastWrite: UInt64?
    package var isOnFullDisk: Bool = false

    private static let marks: [String] = [
        "fenced-g", ".before-restore-", "-failed-restore", ".failed-restore", "etcd-old-",
        "etcd.old",
        K3sTakeover.suffix, K3sTakeoverUndo.suffix, "unfinished-join", "unfinished-rebuild",
    ]

    /// The node records the time with its own files. Without those, the newest log file shows it.
    private static func lastWrite(in path: String) -> UInt64? {
        if let time = HistoryFile(in: path)?.history.lastWriteUnixSeconds, time > 0 { return time }
        let logs: [String] = ["/wal", "/member/wal", "/etcd/member/wal"].flatMap {
            part -> [String] in
            directoryEntries(path + part).map { "\(path)\(part)/\($0)" }
        }
        return logs.map(modificationTime).max().map { UInt64(clamping: $0) }
    }

    /// Lists the renamed entries of these directories, largest first.
    package static func all(in directories: [String]) -> [PreviousData] {
        let paths = directories.flatMap { directory in
            directoryEntries(directory).filter { name in marks.contains { name.contains($0) } }
                .map { "\(directory)/\($0)" }
        }
        guard !paths.isEmpty else { return [] }
        let now = UInt64(clamping: SystemClock.wall().seconds)
        var entries = Dictionary(
            paths.map {
                (
                    $0,
                    PreviousData(
                        path: $0,
                        secondsSinceLastWrite: lastWrite(in: $0).map { now - min(now, $0) },
                        isOnFullDisk: isLowOnSpace($0))
                )
            }
        ) { $1 }
        for line in runProgram("du", ["-skx"] + paths, limit: 3_000).output.split(separator: "\n") {
            let fields = line.split(separator: "\t", maxSplits: 1)
            guard fields.count == 2, let kibibytes = UInt64(fields[0]) else { continue }
            entries[String(fields[1])]?.sizeBytes = kibibytes << 10
        }
        return paths.compactMap { entries[$0] }.sorted {
            $0.sizeBytes ?? .max > $1.sizeBytes ?? .max
        }
        .sorted { $0.sizeBytes ?? .max > $1.sizeBytes ?? .max }
    }
}
