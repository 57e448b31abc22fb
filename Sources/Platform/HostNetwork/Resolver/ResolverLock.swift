import Glibc
import LinuxIO

/// The lock files that order changes to the host's resolver.
enum ResolverLock {
    /// Held by a node and its guard for as long as either runs.
    static func path(ofNode tag: String) -> String { "\(RunDirectory.path)/resolver.\(tag).lock" }

    /// Held from observing to applying. Otherwise two nodes could both mount over resolv.conf.
    static let hostPath: String = "\(RunDirectory.path)/resolver.lock"

    /// Runs `body` with the lock. A process that may not open the file runs it without.
    ///
    /// - Returns: `nil` if another process still holds the lock after `seconds`.
    static func holding<Value>(_ path: String, waiting seconds: Int, _ body: () -> Value) -> Value?
    {
        try? SystemFile.makeDirectory(RunDirectory.path)
        let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return body() }
        defer { close(file) }
        var attempts = seconds * 100
        while flock(file, LOCK_EX | LOCK_NB) != 0, errno == EWOULDBLOCK {
            guard attempts > 0 else { return nil }
            attempts -= 1
            usleep(10_000)
        }
        return body()
    }

    /// Runs a cleanup with the host's lock, or without it if its holder hangs.
    static func cleaningUp<Value>(_ body: () -> Value) -> Value {
        holding(hostPath, waiting: 5, body) ?? body()
    }
}
