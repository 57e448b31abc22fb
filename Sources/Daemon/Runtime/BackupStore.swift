import ClusterModel
import Cryptography
import Glibc
import MeshBase
import Storage

/// The encrypted backups on this machine, which it wrote or fetched. Calls block.
///
///     STATE/backups/NUMBER-ID.backup            complete; the number counts up, whatever the clock does
///     STATE/backups/NUMBER-ID.damaged.backup    no longer matches the checksum in its ID
///     STATE/backups/ID.part                     being fetched
///     STATE/backups/draft.part                  being written
package struct BackupStore: Sendable {
    package struct Backup: Hashable, Sendable {
        package let id: BackupID
        package let path: String
        package let isDamaged: Bool
        fileprivate let number: UInt64
    }

    /// Changes when a file is written to.
    package struct Stamp: Hashable, Sendable {
        fileprivate let fields: [Int]
    }

    package let path: String
    private let files: any FileSystem

    private static let suffix: String = ".backup"
    private static let damagedMark: String = ".damaged"
    /// A failing disk must not fill up with damaged copies.
    private static let damagedLimit: Int = 3
    private static let partSuffix: String = ".part"
    private static let chunkSize: Int = 256 << 10

    package init(in directory: StateDirectory) {
        (path, files) = (directory.path(of: BackupPaths.directory), directory.fileSystem)
    }

    /// The backups that are not known to be damaged, oldest first.
    package var backups: [Backup] { all.filter { !$0.isDamaged } }

    /// Oldest first.
    package var all: [Backup] {
        names(endingIn: Self.suffix).compactMap { name -> Backup? in
            let isDamaged = name.hasSuffix(Self.damagedMark)
            let parts = name.dropLast(isDamaged ? Self.damagedMark.count : 0)
                .split(separator: "-", maxSplits: 1)
            guard parts.count == 2, let number = UInt32(parts[0]).map({ UInt64($0) }),
                let id = BackupID(parts[1])
            else { return nil }
            return Backup(
                id: id, path: "\(path)/\(name)\(Self.suffix)", isDamaged: isDamaged, number: number)
        }.sorted { $0.number < $1.number }
    }

    /// The transfer that was interrupted, if any.
    package var unfinished: BackupID? {
        names(endingIn: Self.partSuffix).lazy.compactMap { BackupID($0) }.first
    }

    private func names(endingIn suffix: String) -> [String] {
        ((try? files.names(in: path)) ?? []).filter { $0.hasSuffix(suffix) }
            .map { String($0.dropLast(suffix.count)) }
    }

    /// The path of a transfer, or of the draft if `id` is `nil`.
    package func part(_ id: BackupID?) -> String {
        path + "/" + (id.map { "\($0)\(Self.partSuffix)" } ?? BackupPaths.draft)
    }

    /// Returns up to `count` bytes of a file, and its size.
    package func read(_ file: String, at offset: Int, count: Int) throws(FileSystemError) -> (
        bytes: [UInt8], size: Int
    ) {
        let handle = try files.open(file, .read)
        defer { files.close(handle) }
        return (try files.read(handle, at: offset, count: count), try files.size(of: handle))
    }

    /// Creates the file if necessary.
    ///
    /// - Returns: its new size.
    @discardableResult
    package func append(_ bytes: [UInt8], to file: String) throws(FileSystemError) -> Int {
        if try files.status(of: path) == nil {
            try files.makeDirectory(path, mode: 0o700)
            try files.synchronizeDirectory(path.parentPath)
        }
        let handle = try files.open(file, .readWriteCreating)
        defer { files.close(handle) }
        let size = try files.size(of: handle)
        try files.write(bytes, to: handle, at: size)
        return size + bytes.count
    }

    /// Returns the ID that a complete file has.
    package func identify(_ file: String, createdUnixSeconds: UInt64, series: String)
        throws(FileSystemError) -> BackupID
    {
        let handle = try files.open(file, .read)
        defer { files.close(handle) }
        var hash = IncrementalSHA256()
        for offset in stride(from: 0, to: try files.size(of: handle), by: Self.chunkSize) {
            hash.update(try files.read(handle, at: offset, count: Self.chunkSize)[...])
        }
        return BackupID(createdUnixSeconds: createdUnixSeconds, series: series, hash: hash.digest())
    }

    /// Reads a backup to its end, and marks it as damaged unless it matches its checksum. The file
    /// stays, because a part of it may be all that is left of that cluster.
    ///
    /// - Returns: whether it is intact.
    package func verify(_ backup: Backup) throws(FileSystemError) -> Bool {
        let id = backup.id
        do throws(FileSystemError) {
            let found = try identify(
                backup.path, createdUnixSeconds: id.createdUnixSeconds, series: id.series)
            if found == id { return true }
        } catch {
            guard error.code == EIO else { throw error }
        }
        let stem = String(backup.path.dropLast(Self.suffix.count))
        try files.rename(backup.path, to: stem + Self.damagedMark + Self.suffix)
        for old in all.filter(\.isDamaged).dropLast(Self.damagedLimit) { discard(old.path) }
        return false
    }

    /// Returns `nil` if the file cannot be opened.
    package func stamp(of backup: Backup) -> Stamp? {
        guard let handle = try? files.open(backup.path, .read) else { return nil }
        defer { files.close(handle) }
        var status = stat()
        guard fstat(handle.rawValue, &status) == 0 else { return nil }
        return Stamp(fields: [Int(status.st_size), status.st_ctim.tv_sec, status.st_ctim.tv_nsec])
    }

    /// Whether an error of this store means that its disk is full.
    package static func isOutOfSpace(_ error: any Error) -> Bool {
        (error as? FileSystemError)?.isOutOfSpace == true
    }

    /// Makes a file the newest backup, and then deletes all but `count`.
    package func commit(_ file: String, as id: BackupID, keeping count: Int) throws(FileSystemError)
    {
        let handle = try files.open(file, .readWrite)
        defer { files.close(handle) }
        try files.synchronize(handle)
        let number = (all.last?.number ?? 0) + 1
        try files.rename(file, to: "\(path)/\(number)-\(id)\(Self.suffix)")
        try files.synchronizeDirectory(path)
        let stored = backups
        let surplus = BackupID.surplus(among: stored.map(\.id), keeping: count)
        for backup in stored where surplus.contains(backup.id) { discard(backup.path) }
    }

    package func discard(_ file: String) { try? files.remove(file) }
}
