import Dispatch
import Glibc
import Synchronization

/// Keeps the data that the check of a restore has loaded, so that the restore need not load the
/// snapshot again while the cluster is down.
struct RestoreTrial: Sendable {
    private struct Content: Equatable, Sendable {
        let checksum: [UInt8]
        let member: String
    }

    private let directory: String
    private let content: Content

    /// By directory. Data from before a restart of the node is never used.
    private static let kept: Mutex<[String: (content: Content, until: DispatchTime)]> = Mutex([:])
    /// Enough to confirm the plan, and for the other servers to stop.
    private static let lifetime: DispatchTimeInterval = .seconds(600)

    /// - Parameter parent: a directory on the file system of etcd's data.
    init(of snapshot: SnapshotFile, for record: HostRecord, in parent: String) throws(HostFailure) {
        directory = parent + "/restore-trial"
        content = Content(
            checksum: try snapshot.storedChecksum(), member: "\(record.name) \(record.address)")
    }

    var isKept: Bool { Self.kept.withLock { $0[directory]?.content == content } }

    /// Replaces the data of any earlier trial.
    func keep(_ data: String) throws(HostFailure) {
        let until = DispatchTime.now() + Self.lifetime
        try Self.kept.withLock { kept throws(HostFailure) in
            kept[directory] = nil
            removeTree(directory)
            try move(data, to: directory)
            kept[directory] = (content, until)
        }
        DispatchQueue.global().asyncAfter(deadline: until) { [directory] in
            Self.kept.withLock { kept in
                guard kept[directory]?.until == until else { return }
                kept[directory] = nil
                removeTree(directory)
            }
        }
    }

    /// - Returns: whether the data was kept, and is now at `destination`.
    func take(to destination: String) -> Bool {
        Self.kept.withLock { kept in
            defer { removeTree(directory) }
            return kept.removeValue(forKey: directory)?.content == content
                && rename(directory, destination) == 0
        }
    }
}
