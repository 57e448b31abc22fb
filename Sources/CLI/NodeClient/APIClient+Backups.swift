import ClusterModel
import Cryptography
import Glibc
import HTTPAPI
import LinuxIO
import Operations
import ProcessSupport

extension APIClient {
    /// Copies a backup from the node into a new file, and leaves no file after an error.
    ///
    /// - Parameter id: selects a stored backup.
    package func saveBackup(to path: String, id: String?) async throws -> BackupModel {
        let descriptor = try openNewFile(path)
        defer { close(descriptor) }
        do {
            var saved = try await ask(SaveBackup(id: id))
            var hash = IncrementalSHA256()
            let download = BackupDownload(of: saved.id, isRemote: machine != nil) { request in
                do { return try await body(of: request) } catch APIClientError.answered(let error) {
                    throw error
                }
            }
            try await download.run(from: 0) { bytes in
                hash.update(bytes[...])
                guard write(bytes: bytes, to: descriptor) else { throw Self.writeFailure(path) }
            }
            guard fsync(descriptor) == 0 else { throw Self.writeFailure(path) }
            guard BackupID(saved.id)?.matches(hash: hash.digest()) != false else {
                throw CommandFailure.operating(
                    "the backup \(saved.id) is damaged",
                    fix: "check that machine's disk, and use another backup")
            }
            saved.path = path
            return saved
        } catch {
            unlink(path)
            if let answer = error as? APIError { throw APIClientError.answered(answer) }
            throw error
        }
    }

    private static func writeFailure(_ path: String) -> CommandFailure {
        let reason = String(cString: strerror(errno))
        return .operating("\(path) cannot be written: \(reason)", fix: "choose another disk")
    }
}
