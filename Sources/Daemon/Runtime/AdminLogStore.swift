import AdminLog
import Cryptography
import MeshBase
import Storage

/// The files of the admin log.
///
///     admin-log          the entries and the pinned owners
///     admin-log.copy     the same, written second
///     discovery-secret   the latest rotated secret
package final class AdminLogStore {
    private let path: String
    /// The log and its copy.
    private var files: [AppendedFile] = []
    private let secretFile: AtomicFile
    private var contents: [Result<[UInt8], StorageError>] = []
    private var storedSecret: SecretBytes?
    private var unsavedSecret: SecretBytes?
    /// Why the latest changes are not durable.
    package private(set) var problem: StorageError?

    init(_ directory: StateDirectory) throws(StorageError) {
        path = directory.path(of: "admin-log")
        for name in ["admin-log", "admin-log" + StateFile.copySuffix] {
            do throws(StorageError) {
                // Twice the log's limit leaves room for the framing and the transfers.
                let opened = try AppendedFile.open(
                    name: name, limit: 2 * AdminLimits.logSize, in: directory)
                files.append(opened.file)
                contents.append(.success(opened.content))
            } catch {
                guard error.isDamage else { throw error }
                files.append(AppendedFile(name: name, directory: directory))
                contents.append(.failure(error))
            }
        }
        secretFile = AtomicFile(
            name: "discovery-secret", kind: FileKind(tag: "EVds", version: 1), limit: 32,
            in: directory)
        // Any member sends a lost secret again.
        let secret = (try? secretFile.load()).flatMap { Bytes32($0.payload) }
        storedSecret = secret.map { SecretBytes($0) }
    }

    /// Evaluates the stored log, and repairs either file from the other. Call it once.
    ///
    /// - Throws: if both are damaged. An empty log in their place would readmit revoked machines.
    package func restore(_ configuration: AdminLogConfiguration) throws(StorageError)
        -> AdminLogInstance
    {
        defer { (contents, storedSecret) = ([], nil) }
        let copy = (try? contents[1].get()) ?? []
        do throws(StorageError) {
            let original = try contents[0].get()
            // A truncated log would pass as an interrupted append.
            if copy.count > original.count, copy.starts(with: original),
                let log = try? adopt(copy, configuration)
            {
                return log
            }
            return try adopt(original, configuration)
        } catch {
            guard !copy.isEmpty, let log = try? adopt(copy, configuration) else { throw error }
            return log
        }
    }

    private func adopt(_ bytes: [UInt8], _ configuration: AdminLogConfiguration)
        throws(StorageError) -> AdminLogInstance
    {
        do throws(AdminFileProblem) {
            let log = try AdminLogInstance(configuration, restoring: bytes, secret: storedSecret)
            for (file, content) in zip(files, contents) where content != .success(bytes) {
                file.replace(with: bytes)
            }
            flush()
            return log
        } catch {
            let detail =
                switch error {
                case .foreign: "it is not an admin log of this mesh"
                case .corrupt(let offset): "the record at byte \(offset) is invalid"
                }
            throw .corrupt(path: path, detail: detail + "; any member's file can serve as a backup")
        }
    }

    /// Without its log, a node would forget the access policy and readmit revoked machines.
    var lossError: StorageError {
        .corrupt(
            path: path,
            detail:
                "it is missing, although this node has had an admin log; any member's file can serve as a backup"
        )
    }

    func write(_ bytes: [UInt8], isAppended: Bool) {
        for file in files {
            if isAppended { file.append(bytes) } else { file.replace(with: bytes) }
        }
        flush()
    }

    func write(_ secret: SecretBytes) {
        unsavedSecret = secret
        flush()
    }

    /// Writes the secret first, so that a crash cannot leave a rotation without its only copy.
    func flush() {
        do throws(StorageError) {
            if var bytes = unsavedSecret?.exposedCopy() {
                defer { zeroize(&bytes) }
                try secretFile.store(bytes)
                unsavedSecret = nil
            }
            for file in files { try file.flush() }
            problem = nil
        } catch {
            problem = error
        }
    }
}
