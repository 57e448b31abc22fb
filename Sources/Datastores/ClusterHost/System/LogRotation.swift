import Glibc

/// Bounds the logs that OpenRC appends to. Many small systems have no logrotate.
package enum LogRotation {
    /// In bytes.
    private static let sizeLimit: Int = 8 << 20

    /// Moves the end of a log that exceeds `limit` bytes to `PATH.1`, and empties the log in place,
    /// because its writers keep it open.
    package static func rotate(_ path: String, limit: Int? = nil) throws(HostFailure) {
        let limit = limit ?? sizeLimit
        var file = stat()
        guard lstat(path, &file) == 0, file.st_mode & S_IFMT == S_IFREG, file.st_size > limit
        else { return }
        let log = open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC)
        guard log >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        defer { close(log) }
        let end = readLogEnd(path, limit: limit)
        // First, so that a full disk gains space.
        guard ftruncate(log, 0) == 0 else {
            throw HostFailure("truncate \(path): \(errnoText(errno))")
        }
        let previous = path + ".1"
        removeFile(previous)
        let copy = open(previous, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, file.st_mode & 0o644)
        guard copy >= 0 else { throw HostFailure("open \(previous): \(errnoText(errno))") }
        defer { close(copy) }
        try writeAll(Array(end.utf8), to: copy, path: previous)
    }

    /// Rotates a service's log in /var/log, unless logrotate is configured for it.
    static func rotate(service name: String) throws(HostFailure) {
        guard fileSize(path(of: name)) ?? 0 > sizeLimit,
            !fileExists("/etc/logrotate.d/\(name)") || locateProgram("logrotate") == nil
        else { return }
        try rotate(path(of: name))
    }

    /// Rotates the node's log, if this process writes to it.
    ///
    /// - Parameter repeats: whether to do so every minute from now on, instead of once.
    package static func rotateOwnLog(repeats: Bool) {
        let name = "edgevpn-swift"
        var (own, file) = (stat(), stat())
        guard fstat(STDERR_FILENO, &own) == 0, stat(path(of: name), &file) == 0,
            own.st_dev == file.st_dev, own.st_ino == file.st_ino
        else { return }
        // An error would go to the log that cannot be written.
        let rotateOnce: @Sendable () -> Void = { try? rotate(service: name) }
        guard repeats else { return rotateOnce() }
        startThread(named: "evpn-log") {
            while true {
                sleep(60)
                rotateOnce()
            }
        }
    }

    private static func path(of service: String) -> String { "/var/log/\(service).log" }
}
