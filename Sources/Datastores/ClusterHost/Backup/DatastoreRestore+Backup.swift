import ClusterModel
import Cryptography
import Glibc
import LinuxIO
import MeshBase

extension DatastoreRestore {
    /// Adds the datastore's section to the draft that the node has begun. The snapshot is never on
    /// disk unencrypted.
    func appendBackupSection(fileKey: SecretBytes, etcd: LocalEtcd) throws(HostFailure) {
        let address = etcd.clientAddress(try HostRecord(serverIn: directory).address)
        let path = "\(directory.parentPath)/\(BackupPaths.directory)/\(BackupPaths.draft)"
        let size = try etcd.client.status(of: address, limit: .seconds(10)).databaseSize
        // A backup that fills the disk would stop the datastore.
        guard (freeSpace(in: path.parentPath) ?? .max) / 4 > size else {
            throw HostFailure("a backup needs free disk space of four times the database size")
        }
        let descriptor = open(path, O_WRONLY | O_APPEND | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        defer { close(descriptor) }
        let writer = BackupSectionWriter(.datastore, fileKey: fileKey)
        func append(_ bytes: [UInt8], to name: String) throws(HostFailure) {
            try writeAll(writer.append(bytes, to: name), to: descriptor, path: path)
        }
        if let version { try append(Array(version.text.utf8), to: BackupEntry.version) }
        for (name, file) in backupFiles.sorted(by: { $0.key < $1.key }) where fileExists(file) {
            try append(try readFile(file), to: name)
        }
        try etcd.client.snapshot(of: address) { bytes throws(HostFailure) in
            try append(bytes, to: BackupEntry.snapshot)
        }
        try writeAll(writer.finish(), to: descriptor, path: path)
    }

    /// Unpacks and verifies what a rebuild starts from. It stops nothing.
    ///
    /// - Parameter keeps: whether the result replaces this machine's seed, or is discarded.
    func prepareSeed(from source: SeedSource, keeps: Bool) throws(HostFailure) {
        let draft = BackupSeed(beside: directory, isDraft: true)
        draft.remove()
        defer { draft.remove() }
        try makeDirectory(draft.path)
        switch source {
        case .backup(let path, let key): try draft.unpack(path, fileKey: SecretBytes(copying: key))
        case .snapshot(let path, let secrets):
            _ = try SnapshotFile(path: path).verify(searchingFor: [])
            try runProgram("cp", ["-L", path, draft.snapshot], limit: 600_000).require(
                "copy \(path)")
            for (name, file) in try backupFiles(among: secrets) {
                try writeFile(draft.file(name), try readFile(file))
            }
        }
        do throws(HostFailure) {
            try check(draft)
        } catch {
            throw HostFailure(error.description.replacing(draft.snapshot, with: "the snapshot"))
        }
        guard keeps else { return }
        let seed = BackupSeed(beside: directory)
        seed.remove()
        try move(draft.path, to: seed.path)
    }
}
