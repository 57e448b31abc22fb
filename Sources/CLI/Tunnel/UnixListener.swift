import Glibc
import LinuxIO

/// A listening unix socket that only root may use (unix(7)).
final class UnixListener: Sendable {
    let descriptor: Int32
    private let path: String

    /// Listens at `path`, replacing a stale socket.
    ///
    /// - Parameter path: at most 107 bytes.
    init(path: String) throws(SystemCallError) {
        let operation = "listen on \(path)"
        guard path.utf8.count < 108 else { throw SystemCallError(operation, code: ENAMETOOLONG) }
        let flags = Int32(SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        let opened = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue) | flags, 0)
        guard opened >= 0 else { throw SystemCallError(operation) }
        if UnixListener.isAbandoned(path) { unlink(path) }
        // Clients cannot connect until `listen`, by which time the mode is set.
        guard withUnixAddress(Array(path.utf8), { bind(opened, $0, $1) }) == 0,
            chmod(path, 0o600) == 0, listen(opened, 8) == 0
        else { throw SystemCallError(operation, closing: opened) }
        descriptor = opened
        self.path = path
    }

    deinit {
        close(descriptor)
    }

    /// Removes the socket file.
    func remove() {
        unlink(path)
    }

    /// Accepts a connection. Returns `nil` if none is pending or the client is not root.
    func accept() -> UnixConnection? {
        let accepted = Glibc.accept(descriptor, nil, nil)
        guard accepted >= 0 else { return nil }
        let connection = UnixConnection(adopting: accepted)
        return connection.user == 0 ? connection : nil
    }

    private static func isAbandoned(_ path: String) -> Bool {
        var facts = stat()
        guard lstat(path, &facts) == 0, facts.st_mode & S_IFMT == S_IFSOCK else { return false }
        let probe = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
        defer { close(probe) }
        return !connectUnix(probe, to: Array(path.utf8)) && errno == ECONNREFUSED
    }
}

/// A connection from a local process. Each read or write times out after 2 s.
final class UnixConnection: Sendable {
    private let descriptor: Int32

    fileprivate init(adopting descriptor: Int32) {
        self.descriptor = descriptor
        _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        setTimeouts(seconds: 2, of: descriptor)
    }

    deinit {
        close(descriptor)
    }

    /// The client's UID; `nil` if the kernel does not report it.
    fileprivate var user: UInt32? {
        // `struct ucred`: process, user, group.
        var credentials: (Int32, UInt32, UInt32) = (0, 0, 0)
        var length = socklen_t(MemoryLayout.size(ofValue: credentials))
        let status = getsockopt(descriptor, SOL_SOCKET, SO_PEERCRED, &credentials, &length)
        return status == 0 ? credentials.1 : nil
    }

    /// Reads up to the first empty line. Returns `nil` if there is none within `limit` bytes.
    func readUntilBlankLine(limit: Int) -> String? {
        var bytes: [UInt8] = []
        var byte: UInt8 = 0
        while bytes.count < limit, recv(descriptor, &byte, 1, 0) == 1 {
            bytes.append(byte)
            if bytes.suffix(2) == [10, 10] { return String(decoding: bytes, as: UTF8.self) }
        }
        return nil
    }

    /// Sends all bytes, or stops at the first error.
    func write(_ bytes: [UInt8]) {
        bytes.withUnsafeBytes { buffer in
            var rest = buffer[...]
            while !rest.isEmpty {
                let part = UnsafeRawBufferPointer(rebasing: rest)
                let sent = send(descriptor, part.baseAddress, part.count, Int32(MSG_NOSIGNAL))
                guard sent > 0 else { return }
                rest = rest.dropFirst(sent)
            }
        }
    }
}
