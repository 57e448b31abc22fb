import ClusterModel
import Cryptography
import Glibc
import LinuxIO
import MeshBase

/// What a new cluster starts from, other than this machine's own K3s.
package enum SeedSource: Codable, Sendable {
    case backup(path: String, fileKey: [UInt8])
    /// `secrets` is K3s' token file or kubeadm's `pki` directory.
    case snapshot(path: String, secrets: String?)
}

/// A backup that is unpacked for a rebuild, with one file for each entry. It is deleted once the
/// new cluster is certified.
package struct BackupSeed: Sendable {
    let path: String

    /// More than any datastore has.
    private static let entryLimit: Int = 64

    /// - Parameter directory: `state-dir/cluster`, which is moved away before the seed is used.
    init(beside directory: String, isDraft: Bool = false) {
        path = directory + (isDraft ? ".seed.new" : ".seed")
    }

    var snapshot: String { file(BackupEntry.snapshot) }
    func file(_ name: String) -> String { path + "/" + name }
    func has(_ name: String) -> Bool { fileExists(file(name)) }
    func remove() { removeTree(path) }

    /// Copies an entry, if the seed has it.
    func install(_ name: String, at target: String) throws(HostFailure) {
        guard has(name) else { return }
        try updateFile(target, try readFile(file(name)))
    }

    /// Decrypts the datastore's entries.
    func unpack(_ backup: String, fileKey: SecretBytes) throws(HostFailure) {
        let input = try BackupFile(path: backup)
        guard freeSpace(in: path) ?? .max > input.size * 3 else {
            throw HostFailure("\(path.parentPath) needs three times the size of \(backup) free")
        }
        let reader = input.reader(fileKey: fileKey)
        func next() throws(HostFailure) -> (name: String, bytes: [UInt8])? {
            do throws(BackupError) {
                while let chunk = try reader.next() {
                    if chunk.section == .datastore { return (chunk.name, chunk.bytes) }
                }
                return nil
            } catch {
                throw HostFailure("\(backup) \(error)")
            }
        }
        var chunk = try next()
        while let name = chunk?.name {
            guard !has(name), directoryEntries(path).count < Self.entryLimit else {
                throw HostFailure("\(backup) \(BackupError.altered)")
            }
            try writeFile(file(name)) { append throws(HostFailure) in
                while let current = chunk, current.name == name {
                    try append(current.bytes)
                    chunk = try next()
                }
            }
        }
        try writeFile(
            file(RebuildOrigin.fileName), Array("\(input.header.createdUnixSeconds)\n".utf8))
    }

    /// - Throws: unless Kubernetes `installed` can run the seed's data.
    func checkVersion(_ installed: K3sVersion?, of program: String) throws(HostFailure) {
        guard let installed,
            let saved = (try? readWord(file(BackupEntry.version))).flatMap({ K3sVersion($0) }),
            !(0...1).contains(installed.minor - saved.minor)
        else { return }
        throw HostFailure(
            "the backup is from \(program) \(saved.text), and this machine has \(installed.text); "
                + "install the backup's version")
    }
}

/// A backup on this machine's disk.
package final class BackupFile {
    package let header: BackupHeader
    package let size: UInt64
    private let descriptor: Int32

    /// Whether `path` can be read and starts like a backup.
    package static func isBackup(_ path: String) -> Bool {
        guard let descriptor = try? openRegular(path) else { return false }
        defer { close(descriptor) }
        return BackupHeader.isStart(ofBackup: read(BackupHeader.encodedCount, from: descriptor))
    }

    package init(path: String) throws(HostFailure) {
        let descriptor = try Self.openRegular(path)
        do throws(BackupError) {
            header = try BackupHeader(
                decoding: Self.read(BackupHeader.encodedCount, from: descriptor))
        } catch {
            close(descriptor)
            throw HostFailure("\(path) \(error)")
        }
        (self.descriptor, size) = (descriptor, fileSize(path) ?? 0)
    }

    deinit { close(descriptor) }

    /// Call it once.
    package func reader(fileKey: SecretBytes) -> BackupReader {
        BackupReader(fileKey: fileKey) { Self.read($0, from: self.descriptor) }
    }

    private static func openRegular(_ path: String) throws(HostFailure) -> Int32 {
        // Opening a FIFO would block.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        var entry = stat()
        guard fstat(descriptor, &entry) == 0, entry.st_mode & S_IFMT == S_IFREG else {
            close(descriptor)
            throw HostFailure("\(path) is not a regular file")
        }
        return descriptor
    }

    /// A regular file returns fewer bytes only at its end or at an unreadable sector.
    private static func read(_ count: Int, from descriptor: Int32) -> [UInt8] {
        var bytes = makeReadBuffer(count: count)
        let filled = Glibc.read(descriptor, &bytes, count)
        bytes.removeLast(count - max(filled, 0))
        return bytes
    }
}
