import Glibc

/// An append-only text file with a size limit, readable only by its owner. An existing file is
/// rotated to the suffix `.1`.
package final class BoundedTextFile {
    package let path: String
    private let descriptor: Int32
    private var room: Int

    /// Takes ownership of a descriptor from ``create(_:)``.
    ///
    /// - Parameter limit: The maximum size in bytes. Text is never truncated to fit.
    package init(_ path: String, descriptor: Int32, limit: Int) {
        self.path = path
        self.descriptor = descriptor
        room = limit
    }

    /// Rotates an existing file, and opens a new one.
    package static func create(_ path: String) throws(SystemCallError) -> Int32 {
        guard rename(path, "\(path).1") == 0 || errno == ENOENT else {
            throw SystemCallError("rename \(path)")
        }
        let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw SystemCallError("create \(path)") }
        return descriptor
    }

    deinit { close(descriptor) }

    /// Appends `text`. Returns `false` if it would exceed the limit.
    package func append(_ text: String) throws(SystemCallError) -> Bool {
        var bytes = Array(text.utf8)[...]
        guard bytes.count <= room else { return false }
        room -= bytes.count
        while !bytes.isEmpty {
            let count = bytes.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { throw SystemCallError("write \(path)") }
            bytes = bytes.dropFirst(count)
        }
        return true
    }
}
