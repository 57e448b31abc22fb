import Glibc

/// Reports when files have been written or replaced (inotify(7)).
package final class FileWatch: Sendable {
    /// Readable after a change.
    package let descriptor: Int32

    /// `nil` if the user has no inotify instance left.
    package init?() {
        descriptor = inotify_init1(Int32(IN_NONBLOCK | IN_CLOEXEC))
        guard descriptor >= 0 else { return nil }
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    /// Watches the file that is now at `path`, or the files in a directory. A missing path is ignored.
    package func add(_ path: String) {
        inotify_add_watch(descriptor, path, UInt32(IN_CLOSE_WRITE | IN_MOVED_TO))
    }

    /// Returns whether anything has changed since the last call.
    package func drain() -> Bool {
        var buffer = [UInt8](repeating: 0, count: 4_096)
        return read(descriptor, &buffer, buffer.count) > 0
    }
}
