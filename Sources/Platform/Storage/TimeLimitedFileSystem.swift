import Dispatch
import Glibc
import Synchronization

/// Makes a stalled disk look like one that fails, so that its caller keeps running.
///
/// Each operation runs on another thread. If it exceeds the limit, it and all later operations throw
/// until it has returned. Operations therefore never reach the disk out of order.
package final class TimeLimitedFileSystem: FileSystem {
    private struct State {
        var limit: Duration?
        var isStalled = false
        var hasResumed = false
    }

    private final class Call<Value: Sendable>: Sendable {
        let result: Mutex<Result<Value, FileSystemError>?> = Mutex(nil)
        let end: Completion = Completion()
    }

    private let base: any FileSystem
    /// Identifies the disk in errors about open files.
    private let directory: String
    private let queue: DispatchQueue = DispatchQueue(label: "evpn-disk")
    private let state: Mutex<State> = Mutex(State())

    /// Operations have no limit until ``setLimit(_:)``.
    package init(_ base: any FileSystem, directory: String) {
        (self.base, self.directory) = (base, directory)
    }

    package func setLimit(_ limit: Duration) {
        state.withLock { $0.limit = limit }
    }

    /// Returns whether a stall has ended since the last call.
    package func takeResumption() -> Bool {
        state.withLock { state in
            defer { state.hasResumed = false }
            return state.hasResumed
        }
    }

    /// - Parameter discard: releases a result that arrives too late.
    private func perform<Value: Sendable>(
        _ operation: FileSystemError.Operation, _ path: String,
        _ body: @escaping @Sendable (any FileSystem) throws(FileSystemError) -> Value,
        discard: @escaping @Sendable (Value) -> Void = { _ in }
    ) throws(FileSystemError) -> Value {
        let current = state.withLock { $0 }
        guard let limit = current.limit else { return try body(base) }
        let timeout = FileSystemError(
            operation, path: path, code: ETIMEDOUT, reason: "the disk is not responding")
        guard !current.isStalled else { throw timeout }
        let call = Call<Value>()
        queue.async { [base] in
            let result = Result { () throws(FileSystemError) in try body(base) }
            call.result.withLock { $0 = result }
            call.end.signal()
        }
        call.end.wait(atMost: limit)
        if let result = call.result.withLock({ $0 }) { return try result.get() }
        state.withLock { $0.isStalled = true }
        queue.async { [self] in
            if case .success(let value)? = call.result.withLock({ $0 }) { discard(value) }
            state.withLock { ($0.isStalled, $0.hasResumed) = (false, true) }
        }
        throw timeout
    }

    package var effectiveUser: UInt32 { base.effectiveUser }
    package var processID: Int { base.processID }

    package func open(_ path: String, _ access: FileAccess) throws(FileSystemError) -> FileHandle {
        try perform(.open, path) { base throws(FileSystemError) in
            try base.open(path, access)
        } discard: { [base] in
            base.close($0)
        }
    }

    /// A stalled operation may still be using the descriptor.
    package func close(_ handle: FileHandle) {
        guard state.withLock({ $0.limit != nil }) else { return base.close(handle) }
        queue.async { [base] in base.close(handle) }
    }

    package func status(of path: String) throws(FileSystemError) -> FileStatus? {
        try perform(.status, path) { base throws(FileSystemError) in try base.status(of: path) }
    }

    package func makeDirectory(_ path: String, mode: UInt32) throws(FileSystemError) {
        try perform(.makeDirectory, path) { base throws(FileSystemError) in
            try base.makeDirectory(path, mode: mode)
        }
    }

    package func restrict(_ path: String, to mode: UInt32) throws(FileSystemError) {
        try perform(.restrict, path) { base throws(FileSystemError) in
            try base.restrict(path, to: mode)
        }
    }

    package func names(in path: String) throws(FileSystemError) -> [String] {
        try perform(.list, path) { base throws(FileSystemError) in try base.names(in: path) }
    }

    package func size(of handle: FileHandle) throws(FileSystemError) -> Int {
        try perform(.status, directory) { base throws(FileSystemError) in try base.size(of: handle)
        }
    }

    package func read(_ handle: FileHandle, at offset: Int, count: Int) throws(FileSystemError)
        -> [UInt8]
    {
        try perform(.read, directory) { base throws(FileSystemError) in
            try base.read(handle, at: offset, count: count)
        }
    }

    package func write(_ bytes: [UInt8], to handle: FileHandle, at offset: Int)
        throws(FileSystemError)
    {
        try perform(.write, directory) { base throws(FileSystemError) in
            try base.write(bytes, to: handle, at: offset)
        }
    }

    package func truncate(_ handle: FileHandle, to count: Int) throws(FileSystemError) {
        try perform(.truncate, directory) { base throws(FileSystemError) in
            try base.truncate(handle, to: count)
        }
    }

    package func synchronize(_ handle: FileHandle) throws(FileSystemError) {
        try perform(.synchronize, directory) { base throws(FileSystemError) in
            try base.synchronize(handle)
        }
    }

    package func rename(_ source: String, to destination: String) throws(FileSystemError) {
        try perform(.rename, destination) { base throws(FileSystemError) in
            try base.rename(source, to: destination)
        }
    }

    package func remove(_ path: String) throws(FileSystemError) {
        try perform(.remove, path) { base throws(FileSystemError) in try base.remove(path) }
    }

    package func synchronizeDirectory(_ path: String) throws(FileSystemError) {
        try perform(.synchronize, path) { base throws(FileSystemError) in
            try base.synchronizeDirectory(path)
        }
    }

    package func tryLock(_ handle: FileHandle) throws(FileSystemError) -> Bool {
        try perform(.lock, directory) { base throws(FileSystemError) in try base.tryLock(handle) }
    }

    package func isDurable(at path: String) throws(FileSystemError) -> Bool {
        try perform(.status, path) { base throws(FileSystemError) in try base.isDurable(at: path) }
    }
}
