import Glibc
import Storage
import Synchronization

/// A real directory on a disk that can be made full, so that files can be overwritten but cannot
/// grow.
final class FillingDisk: FileSystem {
    enum Room: Sendable {
        case enough
        /// No space for new blocks.
        case inPlaceOnly
        /// No space at all, as on a full copy-on-write file system.
        case none
        case readOnly
        /// Writes wait until the room changes.
        case stalled
    }

    private let real = LinuxFileSystem()
    private let state = Mutex(Room.enough)

    var room: Room {
        get { state.withLock { $0 } }
        set { state.withLock { $0 = newValue } }
    }

    func write(_ bytes: [UInt8], to handle: FileHandle, at offset: Int) throws(FileSystemError) {
        while room == .stalled { usleep(1_000) }
        let isGrowing = try offset + bytes.count > real.size(of: handle)
        guard room == .enough || room == .inPlaceOnly && !isGrowing else {
            throw FileSystemError(
                .write, path: "a file", code: 28, reason: "No space left on device")
        }
        try real.write(bytes, to: handle, at: offset)
    }

    func status(of path: String) throws(FileSystemError) -> FileStatus? {
        try real.status(of: path)
    }
    func makeDirectory(_ path: String, mode: UInt32) throws(FileSystemError) {
        try real.makeDirectory(path, mode: mode)
    }
    func restrict(_ path: String, to mode: UInt32) throws(FileSystemError) {
        try real.restrict(path, to: mode)
    }
    func names(in path: String) throws(FileSystemError) -> [String] { try real.names(in: path) }
    func open(_ path: String, _ access: FileAccess) throws(FileSystemError) -> FileHandle {
        guard room != .readOnly || access == .read else {
            throw FileSystemError(.open, path: path, code: EROFS, reason: "Read-only file system")
        }
        return try real.open(path, access)
    }
    func close(_ handle: FileHandle) { real.close(handle) }
    func size(of handle: FileHandle) throws(FileSystemError) -> Int { try real.size(of: handle) }
    func read(_ handle: FileHandle, at offset: Int, count: Int) throws(FileSystemError) -> [UInt8] {
        try real.read(handle, at: offset, count: count)
    }
    func truncate(_ handle: FileHandle, to count: Int) throws(FileSystemError) {
        try real.truncate(handle, to: count)
    }
    func synchronize(_ handle: FileHandle) throws(FileSystemError) { try real.synchronize(handle) }
    func rename(_ source: String, to destination: String) throws(FileSystemError) {
        try real.rename(source, to: destination)
    }
    func remove(_ path: String) throws(FileSystemError) { try real.remove(path) }
    func synchronizeDirectory(_ path: String) throws(FileSystemError) {
        try real.synchronizeDirectory(path)
    }
    func tryLock(_ handle: FileHandle) throws(FileSystemError) -> Bool { try real.tryLock(handle) }
    func isDurable(at path: String) throws(FileSystemError) -> Bool { true }
    var effectiveUser: UInt32 { real.effectiveUser }
    var processID: Int { real.processID }
}
