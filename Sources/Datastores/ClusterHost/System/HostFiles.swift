import CProcess
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Storage

func errnoText(_ code: Int32) -> String {
    String(cString: strerror(code))
}

/// Atomically replaces `path` with a file of mode 0600, and syncs it before returning.
func writeFile(_ path: String, _ bytes: [UInt8]) throws(HostFailure) {
    try writeFile(path) { append throws(HostFailure) in try append(bytes) }
}

/// The same for a file that `fill` produces in parts.
func writeFile(
    _ path: String,
    fill: (@escaping ([UInt8]) throws(HostFailure) -> Void) throws(HostFailure) -> Void
) throws(HostFailure) {
    let file = FileReplacement(of: path, mode: .atMost(0o600))
    func failure(_ error: FileSystemError) -> HostFailure {
        let step =
            switch error.operation {
            case .open: "open \(error.path)"
            case .synchronize where error.path != file.draft: "fsync \(error.path)"
            default: "write \(path)"
            }
        return HostFailure("\(step): \(error.reason)")
    }
    try file.stage(mapError: failure) { handle throws(HostFailure) in
        SystemFile.copyLabel(from: path, to: file.draft)
        try fill { bytes throws(HostFailure) in
            try writeAll(bytes, to: handle.rawValue, path: file.draft)
        }
    }
    do throws(FileSystemError) { try file.commit() } catch { throw failure(error) }
}

/// - Parameter path: the file's name in the error.
func writeAll(_ bytes: [UInt8], to descriptor: Int32, path: String) throws(HostFailure) {
    var offset = 0
    while offset < bytes.count {
        let count = bytes.withUnsafeBytes { buffer in
            write(descriptor, buffer.baseAddress.map { $0 + offset }, bytes.count - offset)
        }
        if count < 0, errno == EINTR { continue }
        guard count > 0 else { throw HostFailure("write \(path): \(errnoText(errno))") }
        offset += count
    }
}

/// Writes a file of mode 0600 unless it already has this content. Creates parent directories.
///
/// - Returns: whether the file changed.
@discardableResult
package func updateFile(_ path: String, _ bytes: [UInt8]) throws(HostFailure) -> Bool {
    if fileExists(path), try readFile(path) == bytes { return false }
    try makeDirectories(path.parentPath)
    try writeFile(path, bytes)
    return true
}

/// Reads a small file. Throws if it is larger than `limit` bytes.
func readFile(_ path: String, limit: Int = 1 << 16) throws(HostFailure) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
    defer { close(descriptor) }
    var bytes = makeReadBuffer(count: min(4_096, limit + 1))
    var filled = 0
    while filled <= limit {
        if filled == bytes.count { bytes += makeReadBuffer(count: min(filled, limit + 1 - filled)) }
        let count = bytes.withUnsafeMutableBytes { buffer in
            read(descriptor, buffer.baseAddress.map { $0 + filled }, buffer.count - filled)
        }
        if count < 0, errno == EINTR { continue }
        guard count >= 0 else { throw HostFailure("read \(path): \(errnoText(errno))") }
        if count == 0 { return Array(bytes.prefix(filled)) }
        filled += count
    }
    throw HostFailure("read \(path): larger than \(limit) bytes")
}

func readText(_ path: String) throws(HostFailure) -> String {
    String(decoding: try readFile(path), as: UTF8.self)
}

/// Returns a file's text up to the first white space.
func readWord(_ path: String) throws(HostFailure) -> String {
    String(try readText(path).prefix { !$0.isWhitespace })
}

func fileExists(_ path: String) -> Bool {
    access(path, F_OK) == 0
}

/// Returns seconds since 1970, or 0 for a file that cannot be read.
func modificationTime(_ path: String) -> Int {
    var file = stat()
    return stat(path, &file) == 0 ? Int(file.st_mtim.tv_sec) : 0
}

/// Creates a directory with mode 0700, or sets that mode on an existing one.
func makeDirectory(_ path: String) throws(HostFailure) {
    if mkdir(path, 0o700) != 0, errno != EEXIST {
        throw HostFailure("mkdir \(path): \(errnoText(errno))")
    }
    guard chmod(path, 0o700) == 0 else {
        throw HostFailure("chmod \(path): \(errnoText(errno))")
    }
}

/// Removes a file if it exists.
func removeFile(_ path: String) {
    unlink(path)
}

/// Creates a directory and its missing parents with mode 0755.
func makeDirectories(_ path: String) throws(HostFailure) {
    var current = ""
    for part in path.split(separator: "/") {
        current += "/" + part
        if mkdir(current, 0o755) != 0, errno != EEXIST {
            throw HostFailure("mkdir \(current): \(errnoText(errno))")
        }
    }
}

/// Returns the sorted names in a directory, or none if it cannot be read.
package func directoryEntries(_ path: String) -> [String] {
    SystemFile.names(in: path).sorted()
}

/// Whether `address` accepts a TCP connection within a second.
func answers(_ address: IPAddress, port: Int) -> Bool {
    let target = SocketAddress(ip: address, port: UInt16(port))
    guard address.isIPv4, let socket = try? StreamSocket(connectingTo: target) else { return false }
    var set = pollfd(fd: socket.descriptor, events: Int16(POLLOUT), revents: 0)
    return poll(&set, 1, 1000) > 0 && socket.pendingError == 0
}

/// Whether `descriptor` becomes readable in time. A signal ends the wait early.
func isReadable(_ descriptor: Int32, within milliseconds: Int32) -> Bool {
    var set = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
    return poll(&set, 1, milliseconds) > 0
}

/// Renames `path` by appending `suffix`, plus a number if that name is taken.
///
/// - Returns: the new path, or `nil` if `path` does not exist.
@discardableResult
package func moveAside(_ path: String, suffix: String) throws(HostFailure) -> String? {
    guard fileExists(path) else { return nil }
    let target = unusedPath(path + suffix)
    try move(path, to: target)
    return target
}

/// Replaces bytes within a file, and flushes it.
func overwriteFile(_ path: String, at offset: Int, with bytes: [UInt8]) throws(HostFailure) {
    let descriptor = open(path, O_WRONLY | O_CLOEXEC)
    defer { if descriptor >= 0 { close(descriptor) } }
    guard descriptor >= 0, pwrite(descriptor, bytes, bytes.count, offset) == bytes.count,
        fsync(descriptor) == 0
    else {
        throw HostFailure("write \(path): \(errnoText(errno))")
    }
}

/// Returns `path`, plus a number if that name is taken.
func unusedPath(_ path: String) -> String {
    var target = path
    var number = 2
    while fileExists(target) {
        target = path + "-\(number)"
        number += 1
    }
    return target
}

func move(_ path: String, to target: String) throws(HostFailure) {
    guard rename(path, target) == 0 else {
        throw HostFailure("rename \(path): \(errnoText(errno))")
    }
    try syncDirectory(target.parentPath)
}

package func syncDirectory(_ path: String) throws(HostFailure) {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
    defer { close(descriptor) }
    guard fsync(descriptor) == 0 else { throw HostFailure("fsync \(path): \(errnoText(errno))") }
}

/// Starts a detached thread with a name of at most 15 bytes.
func startThread(named name: String, _ body: @escaping @Sendable () -> Void) {
    final class Body {
        let run: @Sendable () -> Void
        let name: String
        init(_ name: String, _ run: @escaping @Sendable () -> Void) {
            self.name = name
            self.run = run
        }
    }
    let box = Unmanaged.passRetained(Body(name, body))
    var thread = pthread_t()
    let status = pthread_create(
        &thread, nil,
        { argument in
            guard let argument else { return nil }
            let body = Unmanaged<Body>.fromOpaque(argument).takeRetainedValue()
            cprocess_name_thread(body.name)
            body.run()
            return nil
        }, box.toOpaque())
    precondition(status == 0, "cannot start a thread")
    pthread_detach(thread)
}
