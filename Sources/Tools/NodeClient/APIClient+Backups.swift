import Glibc
import HTTPAPI
import LinuxIO
import Operations
import ProcessSupport

extension APIClient {
    /// Copies a backup from the node into a new file, and leaves no file after an error.
    package func saveBackup(to path: String, isRemote: Bool) async throws -> BackupModel {
        let descriptor = try openNewFile(path)
        defer { close(descriptor) }
        do {
            var saved = try await ask(SaveBackup())
            var (offset, size) = (0, 1)
            while offset < size {
                let part = try await ask(ReadBackup(id: saved.id, offset: offset))
                let bytes = part.data
                guard !bytes.isEmpty else {
                    throw APIClientError.invalidResponse("the backup is incomplete")
                }
                (offset, size) = (offset + bytes.count, part.sizeBytes)
                guard write(bytes: bytes, to: descriptor), offset < size || fsync(descriptor) == 0
                else {
                    throw CommandFailure.operating(
                        "\(path) cannot be written: \(String(cString: strerror(errno)))",
                        fix: "choose another disk")
                }
                if isRemote { try await Task.sleep(for: ReadBackup.pause) }
            }
            saved.path = path
            return saved
        } catch {
            unlink(path)
            throw error
        }
    }
}
