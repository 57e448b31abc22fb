import ClusterModel
import Glibc
import LinuxIO
import Synchronization

package struct StoredSnapshot: Codable, Hashable, Sendable {
    /// An absolute path.
    package var path: String
    package var sizeBytes: UInt64
    package var createdUnixSeconds: UInt64

    /// Lists the complete snapshots in a directory.
    static func all(in directory: String) -> [StoredSnapshot] {
        directoryEntries(directory).filter { !isDraft($0) }.compactMap { name in
            var entry = stat()
            guard let path = SystemFile.realPath("\(directory)/\(name)"), stat(path, &entry) == 0,
                entry.st_mode & S_IFMT == S_IFREG
            else { return nil }
            return StoredSnapshot(
                path: path, sizeBytes: UInt64(clamping: entry.st_size),
                createdUnixSeconds: UInt64(clamping: entry.st_mtim.tv_sec))
        }
    }
}

private func isDraft(_ name: String) -> Bool { name.hasSuffix(".part") || name.hasSuffix(".new") }

/// The snapshots that the node takes of this server's etcd. Calls block.
struct SnapshotStore {
    let etcd: LocalEtcd
    /// `state-dir/cluster`
    let directory: String

    private static let scheduledPrefix: String = "etcd-"
    private static let seriesSeconds: UInt64 = 600
    /// Keeps one snapshot from removing the draft of another, or using the same name.
    private static let lock: Mutex<Void> = Mutex(())

    /// Outside the datastore's directory, so that snapshots stay when the data is moved away.
    var path: String { directory + ".snapshots" }

    /// Takes a snapshot if the last scheduled one is 12 hours old, and prunes the scheduled ones.
    ///
    /// - Parameter now: seconds since 1970.
    func saveIfDue(at now: UInt64) throws(HostFailure) {
        let last = files(Self.scheduledPrefix).max { $0.number < $1.number }
        let lastTime = last.map { UInt64(clamping: modificationTime("\(path)/\($0.name)")) }
        guard isServer(directory: directory), SnapshotRetention.isDue(newest: lastTime, at: now)
        else { return }
        try saveNext(Self.scheduledPrefix, at: now)
    }

    /// Takes the snapshot through which `version` can be restored. These are pruned separately.
    func saveBeforeUpgrade(from version: K3sVersion, at now: UInt64) throws(HostFailure)
        -> StoredSnapshot
    {
        let label = version.text.replacing("+", with: "-")
        return try saveNext("before-upgrade-", label: isSafeName(label) ? "-" + label : "", at: now)
    }

    /// Takes one snapshot for a series of planned changes. These are pruned separately.
    func saveBeforeChange(at now: UInt64) throws(HostFailure) {
        let prefix = "before-change-"
        let last = files(prefix).map(\.number).max()
        guard last.map({ $0 > now || now - $0 >= Self.seriesSeconds }) ?? true else { return }
        try saveNext(prefix, at: now)
    }

    /// Takes a snapshot that is never pruned.
    func saveManual(at now: UInt64) throws(HostFailure) -> StoredSnapshot {
        try save("manual-", label: "", at: now)
    }

    @discardableResult
    private func saveNext(_ prefix: String, label: String = "", at now: UInt64) throws(HostFailure)
        -> StoredSnapshot
    {
        let saved = try save(prefix, label: label, at: now)
        for name in SnapshotRetention.surplus(files(prefix)) { removeFile("\(path)/\(name)") }
        return saved
    }

    private func files(_ prefix: String) -> [SnapshotRetention.File] {
        directoryEntries(path).filter { $0.hasPrefix(prefix) && !isDraft($0) }.map { name in
            let digits = name.dropFirst(prefix.count).prefix { $0.isNumber }
            return SnapshotRetention.File(
                name: name, size: fileSize("\(path)/\(name)") ?? 0, number: UInt64(digits) ?? 0)
        }
    }

    private func save(_ prefix: String, label: String, at now: UInt64) throws(HostFailure)
        -> StoredSnapshot
    {
        let address = etcd.clientAddress(try HostRecord(serverIn: directory).address)
        try makeDirectory(path)
        let name = try Self.lock.withLock { _ throws(HostFailure) -> String in
            removeDrafts()
            defer { removeDrafts() }
            // A snapshot that fills the disk would stop the datastore.
            let size = try etcd.client.status(of: address, limit: .seconds(10)).databaseSize
            guard (freeSpace(in: path) ?? .max) / 4 > size else {
                throw HostFailure(
                    "skipped the snapshot: it needs free disk space of four times the database size"
                )
            }
            let last = files(prefix).map(\.number).max()
            let name = "\(prefix)\(SnapshotRetention.nextNumber(after: last, at: now))\(label).db"
            try writeFile("\(path)/\(name)") { append throws(HostFailure) in
                try etcd.client.snapshot(of: address, receive: append)
            }
            return name
        }
        guard
            let saved = StoredSnapshot.all(in: path).first(where: { $0.path.hasSuffix("/" + name) })
        else {
            throw HostFailure("\(path)/\(name) was removed")
        }
        return saved
    }

    private func removeDrafts() {
        for name in directoryEntries(path) where isDraft(name) { removeFile("\(path)/\(name)") }
    }
}
