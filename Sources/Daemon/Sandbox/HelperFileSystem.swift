import Glibc
import Storage

/// The state directory as the network process reaches it: by path through the helper, and then by
/// descriptor.
struct HelperFileSystem: FileSystem {
    let client: HelperClient
    private let local = LinuxFileSystem()

    init(_ client: HelperClient) {
        self.client = client
    }

    /// The helper's, because it creates and owns the files.
    var effectiveUser: UInt32 { 0 }
    var processID: Int { local.processID }

    func status(of path: String) throws(FileSystemError) -> FileStatus? {
        let body = try call(.status(path), .status, path).body
        return try? FileStatus(decoding: Array(body))
    }

    func makeDirectory(_ path: String, mode: UInt32) throws(FileSystemError) {
        try call(.makeDirectory(path, mode: mode), .makeDirectory, path)
    }

    func restrict(_ path: String, to mode: UInt32) throws(FileSystemError) {
        try call(.restrict(path, mode: mode), .restrict, path)
    }

    func names(in path: String) throws(FileSystemError) -> [String] {
        try call(.names(path), .list, path).value() ?? []
    }

    func open(_ path: String, _ access: FileAccess) throws(FileSystemError) -> FileHandle {
        // The kernel drops a descriptor for which the receiver has no room.
        guard let descriptor = try call(.open(path, access), .open, path).descriptors.first else {
            throw failure(.open, path, EMFILE)
        }
        return FileHandle(rawValue: descriptor)
    }

    func rename(_ source: String, to destination: String) throws(FileSystemError) {
        try call(.rename(source, to: destination), .rename, destination)
    }

    func remove(_ path: String) throws(FileSystemError) { try call(.remove(path), .remove, path) }

    func synchronizeDirectory(_ path: String) throws(FileSystemError) {
        try call(.synchronizeDirectory(path), .synchronize, path)
    }

    func isDurable(at path: String) throws(FileSystemError) -> Bool {
        try call(.isDurable(path), .status, path).value() ?? false
    }

    func close(_ handle: FileHandle) { local.close(handle) }
    func size(of handle: FileHandle) throws(FileSystemError) -> Int { try local.size(of: handle) }
    func tryLock(_ handle: FileHandle) throws(FileSystemError) -> Bool { try local.tryLock(handle) }
    func synchronize(_ handle: FileHandle) throws(FileSystemError) { try local.synchronize(handle) }

    func read(_ handle: FileHandle, at offset: Int, count: Int) throws(FileSystemError) -> [UInt8] {
        try local.read(handle, at: offset, count: count)
    }

    func write(_ bytes: [UInt8], to handle: FileHandle, at offset: Int) throws(FileSystemError) {
        try local.write(bytes, to: handle, at: offset)
    }

    func truncate(_ handle: FileHandle, to count: Int) throws(FileSystemError) {
        try local.truncate(handle, to: count)
    }

    @discardableResult
    private func call(
        _ request: FileRequest, _ operation: FileSystemError.Operation, _ path: String
    ) throws(FileSystemError) -> HelperChannel.Message {
        do throws(HelperFailure) {
            return try client.call(file: request)
        } catch {
            throw failure(operation, path, error.code)
        }
    }

    private func failure(
        _ operation: FileSystemError.Operation, _ path: String, _ code: Int32
    ) -> FileSystemError {
        let reason =
            code == EPIPE ? HelperFailure.unreachable.message : String(cString: strerror(code))
        return FileSystemError(operation, path: path, code: code, reason: reason)
    }
}
