import Glibc
import MeshBase

/// The directory with a node's persistent state, locked for one process.
///
/// The lock is released on deinit, or when the process exits for any reason.
package final class StateDirectory: Sendable {
    package let path: String
    package let fileSystem: any FileSystem
    /// Whether the directory survives a reboot. On tmpfs, ramfs or overlayfs it does not, and a
    /// node that can lose its state must not vote.
    package let isDurable: Bool
    private let lock: Lock

    private final class Lock: Sendable {
        let handle: FileHandle
        let fileSystem: any FileSystem

        init(_ handle: FileHandle, _ fileSystem: any FileSystem) {
            (self.handle, self.fileSystem) = (handle, fileSystem)
        }
        deinit { fileSystem.close(handle) }
    }

    /// Creates the directory if allowed, checks its owner and permissions, and locks it.
    ///
    /// - Parameter lockWait: how long to wait for another process to release the lock.
    /// - Throws: ``StorageError/notMountedYet(path:marker:)`` if a marker refers to a directory
    ///   that is missing. Nothing is created, and the caller should retry later.
    package init(
        _ location: StateLocation, fileSystem: any FileSystem = LinuxFileSystem(),
        lockWait: Duration = .zero
    ) throws(StorageError) {
        let path = location.path
        self.path = path
        self.fileSystem = fileSystem
        try StateDirectory.prepare(location, fileSystem)
        isDurable = try wrapping { () throws(FileSystemError) in
            try fileSystem.isDurable(at: path)
        }
        let (handle, writeError) = try fileSystem.openOrRead("\(path)/lock", .readWriteCreating)
        lock = Lock(handle, fileSystem)
        try takeLock(within: lockWait)
        if writeError == nil { try settle() }
    }

    /// Accesses a locked directory through another file system.
    package init(_ other: StateDirectory, through fileSystem: any FileSystem) {
        (path, isDurable, lock) = (other.path, other.isDurable, other.lock)
        self.fileSystem = fileSystem
    }

    /// The path of a file in the directory.
    package func path(of name: String) -> String { "\(path)/\(name)" }

    /// The suffix of a file that is being written and has not been renamed yet.
    static let temporarySuffix = ".tmp"

    /// Removes the temporary files of an earlier run and syncs the directory. Entries that a killed
    /// process left unsynced must be durable before they are read.
    private func settle() throws(StorageError) {
        try wrapping { () throws(FileSystemError) in
            for name in try fileSystem.names(in: path)
            where name.hasSuffix(StateDirectory.temporarySuffix) {
                try fileSystem.remove(self.path(of: name))
            }
            try fileSystem.synchronizeDirectory(path)
        }
    }

    private static func prepare(_ location: StateLocation, _ fileSystem: any FileSystem)
        throws(StorageError)
    {
        let path = location.path
        if let found = try fileSystem.lookUp(path) {
            guard found.kind == .directory else { throw .notADirectory(path: path) }
            guard found.owner == fileSystem.effectiveUser else {
                throw .foreignOwner(
                    path: path, owner: found.owner, expected: fileSystem.effectiveUser)
            }
            if found.mode & 0o077 != 0 { try close(path, found.mode, fileSystem) }
            return
        }
        if let marker = location.marker { throw .notMountedYet(path: path, marker: marker) }
        do throws(FileSystemError) {
            try makeParents(of: path, fileSystem)
            try fileSystem.makeDirectory(path, mode: 0o700)
            try fileSystem.synchronizeDirectory(parent(of: path))
        } catch {
            // The target may be on a disk that is not mounted, so it is not created.
            guard error.isExisting, try fileSystem.lookUp(error.path) == nil else {
                throw .system(error)
            }
            throw .danglingLink(path: error.path)
        }
    }

    /// Restricts the directory to its owner. systemd (StateDirectory=), Docker and Kubernetes
    /// create it world-readable. A directory that holds only unrelated files is not changed.
    private static func close(_ path: String, _ mode: UInt32, _ fileSystem: any FileSystem)
        throws(StorageError)
    {
        let names = try wrapping { () throws(FileSystemError) in try fileSystem.names(in: path) }
        let isOurs = names.contains("identity") || names.allSatisfy { $0 == "lost+found" }
        guard mode & 0o022 == 0, isOurs else {
            throw .tooPermissive(path: path, mode: mode, wanted: 0o700)
        }
        try wrapping { () throws(FileSystemError) in try fileSystem.restrict(path, to: 0o700) }
    }

    private static func makeParents(of path: String, _ fileSystem: any FileSystem)
        throws(FileSystemError)
    {
        let above = parent(of: path)
        guard above != path, try fileSystem.status(of: above) == nil else { return }
        try makeParents(of: above, fileSystem)
        try fileSystem.makeDirectory(above, mode: 0o755)
        try fileSystem.synchronizeDirectory(parent(of: above))
    }

    private func takeLock(within wait: Duration) throws(StorageError) {
        let handle = lock.handle
        let deadline = ContinuousClock.now + wait
        let isLocked = try wrapping { () throws(FileSystemError) in
            while try !fileSystem.tryLock(handle) {
                guard ContinuousClock.now < deadline else { return false }
                usleep(10_000)
            }
            return true
        }
        if isLocked {
            // The PID is only for the error message of a second process.
            try? fileSystem.truncate(handle, to: 0)
            try? fileSystem.write(Array("\(fileSystem.processID)\n".utf8), to: handle, at: 0)
            return
        }
        let holder = try? fileSystem.read(handle, at: 0, count: 20)
        let digits = String(decoding: (holder ?? []).prefix { $0 != 10 }, as: UTF8.self)
        throw .locked(path: path, holder: Int(digits))
    }
}
