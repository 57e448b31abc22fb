import Glibc
import MeshBase

/// Replaces a file atomically: a reader finds either the old content or the new one.
///
/// 1. ``stage(_:)`` writes and syncs a draft. This is the step that fails on a full disk.
/// 2. ``commit()`` renames the draft over the file, and syncs the directory.
///
/// A symbolic link is never followed, neither at the draft's path nor at the file's.
package struct FileReplacement: Sendable {
    /// The permission bits of the new file.
    package enum Mode: Sendable {
        /// Reduced by the umask.
        case atMost(UInt32)
        /// Set after the last write. Until then, only the owner can open the draft.
        case exactly(UInt32)
    }

    /// Whether the file and its directory are flushed to disk.
    package enum Sync: Sendable {
        case required
        /// A failed flush is not an error.
        case attempted
        case skipped
    }

    package let path: String
    package let draft: String
    private let directory: String
    private let fileSystem: any FileSystem
    /// `nil` for a state file, which may use only the operations of ``FileSystem``: the sandbox
    /// forwards those to the root helper, and tests simulate a crash between them.
    private let mode: Mode?
    private let sync: Sync

    /// - Parameter draft: must be on the same file system. The default is `path` with `.new`.
    package init(of path: String, mode: Mode, sync: Sync = .required, draft: String? = nil) {
        self.path = path
        self.draft = draft ?? path + ".new"
        self.mode = mode
        self.sync = sync
        directory = path.parentPath
        fileSystem = LinuxFileSystem()
    }

    init(of name: String, in state: StateDirectory) {
        path = state.path(of: name)
        draft = path + StateDirectory.temporarySuffix
        mode = nil
        sync = .required
        directory = state.path
        fileSystem = state.fileSystem
    }

    /// Stages and commits. A failure leaves no draft.
    package func replace(with bytes: [UInt8]) throws(FileSystemError) {
        try stage(bytes)
        try commitOrDiscard()
    }

    /// The same with a copy that the kernel makes, because `source` can be a gigabyte in size.
    package func replace(withCopyOf source: String) throws(FileSystemError) {
        let input = open(source, O_RDONLY | O_CLOEXEC)
        guard input >= 0 else { throw failure(.open, at: source) }
        defer { close(input) }
        try stage(mapError: { $0 }) { handle throws(FileSystemError) in
            while case let count = sendfile(handle.rawValue, input, nil, 1 << 30), count != 0 {
                guard count > 0 || errno == EINTR else { throw failure(.write) }
            }
        }
        try commitOrDiscard()
    }

    /// The same with a symbolic link, for which the mode has no effect.
    package func replace(withLinkTo target: String) throws(FileSystemError) {
        discard()
        guard symlink(target, draft) == 0 else { throw failure(.write) }
        try commitOrDiscard()
    }

    /// Writes the draft. A failure leaves none.
    package func stage(_ bytes: [UInt8]) throws(FileSystemError) {
        try stage(mapError: { $0 }) { handle throws(FileSystemError) in
            try fileSystem.write(bytes, to: handle, at: 0)
        }
    }

    /// The same for content that `fill` writes to the open draft.
    package func stage<Failure: Error>(
        mapError: (FileSystemError) -> Failure, fill: (FileHandle) throws(Failure) -> Void
    ) throws(Failure) {
        let handle: FileHandle
        do throws(FileSystemError) { handle = try openDraft() } catch { throw mapError(error) }
        var isComplete = false
        defer {
            fileSystem.close(handle)
            if !isComplete { discard() }
        }
        try fill(handle)
        do throws(FileSystemError) { try finishDraft(handle) } catch { throw mapError(error) }
        isComplete = true
    }

    /// Puts the draft in the file's place. The draft remains if the rename fails.
    package func commit() throws(FileSystemError) {
        try fileSystem.rename(draft, to: path)
        try flush { () throws(FileSystemError) in try fileSystem.synchronizeDirectory(directory) }
    }

    /// Removes the draft, if there is one.
    package func discard() {
        try? fileSystem.remove(draft)
    }

    private func commitOrDiscard() throws(FileSystemError) {
        do throws(FileSystemError) {
            try commit()
        } catch {
            discard()
            throw error
        }
    }

    private func openDraft() throws(FileSystemError) -> FileHandle {
        let bits: UInt32
        switch mode {
        case nil: return try fileSystem.open(draft, .replacing)
        case .atMost(let limit): bits = limit
        case .exactly: bits = 0o600
        }
        // A draft that was left behind may have another owner or a wider mode.
        guard unlink(draft) == 0 || errno == ENOENT else { throw failure(.open) }
        let descriptor = open(draft, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, bits)
        guard descriptor >= 0 else { throw failure(.open) }
        return FileHandle(rawValue: descriptor)
    }

    private func finishDraft(_ handle: FileHandle) throws(FileSystemError) {
        guard let mode else { return try fileSystem.synchronize(handle) }
        if case .exactly(let bits) = mode, fchmod(handle.rawValue, bits) != 0 {
            throw failure(.restrict)
        }
        // fdatasync(2) would not cover the mode and the SELinux label.
        try flush { () throws(FileSystemError) in
            guard fsync(handle.rawValue) == 0 else { throw failure(.synchronize) }
        }
    }

    private func flush(_ call: () throws(FileSystemError) -> Void) throws(FileSystemError) {
        switch sync {
        case .required: try call()
        case .attempted: try? call()
        case .skipped: break
        }
    }

    private func failure(_ operation: FileSystemError.Operation, at path: String? = nil)
        -> FileSystemError
    {
        let code = errno
        return FileSystemError(
            operation, path: path ?? draft, code: code, reason: String(cString: strerror(code)))
    }
}
