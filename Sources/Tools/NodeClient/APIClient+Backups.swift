import ClusterPlan
import Cryptography
import Glibc
import HTTPAPI
import LinuxIO
import Operations
import ProcessSupport

extension APIClient {
    package func listBackups() async throws -> [StoredBackupModel] {
        do throws(APIClientError) {
            return try await ask(ListBackups())
        } catch {
            guard case .answered(let problem) = error, [.invalid, .notFound].contains(problem.kind)
            else { throw error }
            throw CommandFailure.operating(
                "the node is an earlier release, which cannot list its backups",
                fix: "upgrade it, or list `backups` in its state directory")
        }
    }

    /// Copies a backup from the node into a new file, and leaves no file after an error.
    ///
    /// - Parameter id: selects a stored backup.
    package func saveBackup(to path: String, id: String?, isRemote: Bool) async throws
        -> BackupModel
    {
        let descriptor = try openNewFile(path)
        defer { close(descriptor) }
        do {
            var saved = try await ask(SaveBackup(id: id))
            guard id == nil || saved.id == id else {
                throw CommandFailure.operating(
                    "the node is an earlier release, which cannot select a backup",
                    fix: "upgrade it, or copy the file from `backups` in its state directory")
            }
            var hash = IncrementalSHA256()
            var (offset, size) = (0, 1)
            while offset < size {
                let part = try await ask(ReadBackup(id: saved.id, offset: offset))
                let bytes = part.data
                guard !bytes.isEmpty else {
                    throw APIClientError.invalidResponse("the backup is incomplete")
                }
                hash.update(bytes[...])
                (offset, size) = (offset + bytes.count, part.sizeBytes)
                guard write(bytes: bytes, to: descriptor), offset < size || fsync(descriptor) == 0
                else {
                    throw CommandFailure.operating(
                        "\(path) cannot be written: \(String(cString: strerror(errno)))",
                        fix: "choose another disk")
                }
                if isRemote { try await Task.sleep(for: ReadBackup.pause) }
            }
            guard BackupID(saved.id)?.matches(hash: hash.digest()) != false else {
                throw CommandFailure.operating(
                    "the backup \(saved.id) is damaged",
                    fix: "check that machine's disk, and use another backup")
            }
            saved.path = path
            return saved
        } catch {
            unlink(path)
            throw error
        }
    }
}
