import ClusterPlan
import Glibc

/// Data that a rejoin, a restore or an adoption renamed. The node never deletes it.
package struct PreviousData: Codable, Hashable, Sendable {
    package var path: String
    /// `nil` if measuring took too long.
    package var sizeBytes: UInt64?

    private static let marks: [String] = [
        "fenced-g", ".before-restore-", "-failed-restore", ".failed-restore", "etcd-old-",
        "etcd.old",
        K3sTakeover.suffix, K3sTakeoverUndo.suffix, "unfinished-join", "unfinished-rebuild",
    ]

    /// Lists the renamed entries of these directories, largest first.
    package static func all(in directories: [String]) -> [PreviousData] {
        let paths = directories.flatMap { directory in
            directoryEntries(directory).filter { name in marks.contains { name.contains($0) } }
                .map { "\(directory)/\($0)" }
        }
        guard !paths.isEmpty else { return [] }
        var sizes: [String: UInt64] = [:]
        for line in runProgram("du", ["-skx"] + paths, limit: 3_000).output.split(separator: "\n") {
            let fields = line.split(separator: "\t", maxSplits: 1)
            guard fields.count == 2, let kibibytes = UInt64(fields[0]) else { continue }
            sizes[String(fields[1])] = kibibytes << 10
        }
        return paths.map { PreviousData(path: $0, sizeBytes: sizes[$0]) }
            .sorted { $0.sizeBytes ?? .max > $1.sizeBytes ?? .max }
    }
}
