import Glibc
import ProcessSupport

/// An flock(2) on a file. The kernel releases it when the last process that has the descriptor exits.
final class FileLock: Sendable {
    enum Mode { case shared, exclusive }

    let descriptor: Int32

    init(_ path: String) throws(CommandFailure) {
        let opened = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard opened >= 0 else { throw .file("open", path) }
        descriptor = opened
    }

    deinit { close(descriptor) }

    func tryLock(_ mode: Mode) -> Bool {
        flock(descriptor, (mode == .shared ? LOCK_SH : LOCK_EX) | LOCK_NB) == 0
    }

    /// Blocks until the lock is exclusive.
    func lock() {
        while flock(descriptor, LOCK_EX) != 0, errno == EINTR {}
    }

    func unlock() { flock(descriptor, LOCK_UN) }
}

extension CommandFailure {
    /// Describes the system call that has just failed.
    static func file(_ verb: String, _ path: String) -> CommandFailure {
        .operating(
            "cannot \(verb) \(path): \(String(cString: strerror(errno)))",
            fix: "check its owner, its permissions and the free disk space")
    }
}
