/// An open file of a ``FileSystem``.
package struct FileHandle: Hashable, Sendable {
    package let rawValue: Int32

    package init(rawValue: Int32) {
        self.rawValue = rawValue
    }
}

/// How a file is opened. New files get mode 0600.
package enum FileAccess: UInt8, Sendable {
    case read
    case readWrite
    /// Creates the file if it is missing.
    case readWriteCreating
    /// Creates or truncates the file.
    case replacing
}

/// The result of stat(2).
package struct FileStatus: Hashable, Sendable {
    package enum Kind: UInt8, Hashable, Sendable { case file, directory, other }

    package var kind: Kind
    /// The permission bits, 0...0o7777.
    package var mode: UInt32
    /// The owner's UID.
    package var owner: UInt32
    /// The device ID. A directory on a different device than its parent is a mount point.
    package var device: UInt64

    package init(kind: Kind, mode: UInt32, owner: UInt32, device: UInt64) {
        self.kind = kind
        self.mode = mode
        self.owner = owner
        self.device = device
    }
}

/// The file operations that durable state needs. Each is one system call, so that a test can
/// simulate a crash between any two.
///
/// Data is not durable before `synchronize`, and a directory entry is not durable before
/// `synchronizeDirectory`.
package protocol FileSystem: Sendable {
    /// Returns `nil` if the path does not exist.
    func status(of path: String) throws(FileSystemError) -> FileStatus?
    /// Creates one directory with exactly these permission bits.
    func makeDirectory(_ path: String, mode: UInt32) throws(FileSystemError)
    /// Changes the permission bits of a directory.
    func restrict(_ path: String, to mode: UInt32) throws(FileSystemError)
    /// The names in a directory, sorted, without `.` and `..`.
    func names(in path: String) throws(FileSystemError) -> [String]
    func open(_ path: String, _ access: FileAccess) throws(FileSystemError) -> FileHandle
    func close(_ handle: FileHandle)
    /// The file's length in bytes.
    func size(of handle: FileHandle) throws(FileSystemError) -> Int
    /// Up to `count` bytes from `offset`; fewer only at the end of the file.
    func read(_ handle: FileHandle, at offset: Int, count: Int) throws(FileSystemError) -> [UInt8]
    /// Writes all of `bytes`; after an error any part of them may have been written.
    func write(_ bytes: [UInt8], to handle: FileHandle, at offset: Int) throws(FileSystemError)
    func truncate(_ handle: FileHandle, to count: Int) throws(FileSystemError)
    /// Flushes the file's data and length to disk (fdatasync(2)).
    func synchronize(_ handle: FileHandle) throws(FileSystemError)
    /// Atomically renames `source` to `destination`.
    func rename(_ source: String, to destination: String) throws(FileSystemError)
    func remove(_ path: String) throws(FileSystemError)
    /// Flushes the directory's entries to disk.
    func synchronizeDirectory(_ path: String) throws(FileSystemError)
    /// Tries to take an exclusive flock(2) lock without blocking. Returns `false` if it is already
    /// held.
    func tryLock(_ handle: FileHandle) throws(FileSystemError) -> Bool
    /// Whether data stored at `path` survives a reboot.
    func isDurable(at path: String) throws(FileSystemError) -> Bool
    /// The effective UID of this process.
    var effectiveUser: UInt32 { get }
    var processID: Int { get }
}

/// A failed file operation.
package struct FileSystemError: Error, Hashable, Sendable, CustomStringConvertible {
    package enum Operation: String, Sendable {
        case status, makeDirectory = "make directory", restrict, list, open, read, write, truncate
        case synchronize, rename, remove, lock
    }

    package let operation: Operation
    package let path: String
    /// The errno value.
    package let code: Int32
    /// The strerror(3) text for `code`.
    package let reason: String

    package init(_ operation: Operation, path: String, code: Int32, reason: String) {
        self.operation = operation
        self.path = path
        self.code = code
        self.reason = reason
    }

    package var description: String { "cannot \(operation.rawValue) \(path): \(reason)" }

    /// Whether the disk is full or the user's quota is exceeded (ENOSPC, EDQUOT).
    package var isOutOfSpace: Bool { code == 28 || code == 122 }
    /// EEXIST.
    var isExisting: Bool { code == 17 }
    /// EROFS, which the kernel also returns after it has found errors on the disk.
    package var isReadOnly: Bool { code == 30 }
    /// EIO or ETIMEDOUT.
    package var isDiskFailure: Bool { code == 5 || code == 110 }
}
