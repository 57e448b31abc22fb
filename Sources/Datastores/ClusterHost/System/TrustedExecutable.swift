import Cryptography
import Glibc
import LinuxIO
import MeshBase

/// An open executable that only root could have written.
///
/// The path comes from an operator or from an upgrade order, and may lead through directories that other
/// users can write. It is resolved once, and all checks and reads use the resulting descriptor.
struct TrustedExecutable: ~Copyable {
    private let path: String
    private let descriptor: Int32
    /// In bytes, when the file was opened. No more than this is ever read.
    let size: Int

    /// K3s has 60 to 80 MB.
    private static let sizeLimit = 1 << 29
    private static let chunkSize = 1 << 20
    /// The kernel's own limit for one path.
    private static let linkLimit = 40
    /// `O_PATH`, which Glibc does not export: it neither blocks on a FIFO nor opens a device.
    static let pathOnly: Int32 = 0o10_000_000

    init(_ path: String, policy: InputFilePolicy?) throws(HostFailure) {
        let handle = try Self.resolve(path)
        defer { close(handle) }
        try policy?.check(handle, path: path)
        var status = stat()
        guard fstat(handle, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            throw HostFailure("\(path) is not a regular file")
        }
        guard status.st_uid == 0, status.st_mode & (S_IWGRP | S_IWOTH) == 0 else {
            throw HostFailure("\(path) must be owned by root and writable only by root")
        }
        guard status.st_mode & S_IXUSR != 0 else {
            throw HostFailure("\(path) is not executable (chmod 755)")
        }
        guard status.st_size <= Self.sizeLimit else {
            throw HostFailure("\(path) is larger than \(Self.sizeLimit >> 20) MiB")
        }
        let descriptor = open("/proc/self/fd/\(handle)", O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        self.path = path
        self.descriptor = descriptor
        size = Int(status.st_size)
    }

    deinit { close(descriptor) }

    /// Copies the file to a new executable at `target`, synced to the disk.
    ///
    /// - Returns: the SHA-256 of the bytes that were written.
    func copy(to target: String) throws(HostFailure) -> Bytes32 {
        let output = open(target, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o700)
        guard output >= 0 else { throw HostFailure("open \(target): \(errnoText(errno))") }
        defer { close(output) }
        let hash = try Self.hash(descriptor, size: size, name: path, copyingTo: output)
        guard fchmod(output, 0o755) == 0, fsync(output) == 0 else {
            throw HostFailure("write \(target): \(errnoText(errno))")
        }
        return hash
    }

    /// Returns the SHA-256 of an installed binary, whatever its owner.
    static func hash(ofInstalled path: String) throws(HostFailure) -> Bytes32 {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        defer { close(file) }
        return try hash(file, size: sizeLimit, name: path, copyingTo: nil)
    }

    private static func hash(
        _ source: Int32, size: Int, name: String, copyingTo output: Int32?
    ) throws(HostFailure) -> Bytes32 {
        var hash = IncrementalSHA256()
        var buffer = makeReadBuffer(count: chunkSize)
        var remaining = size
        while remaining > 0 {
            let count = read(source, &buffer, min(chunkSize, remaining))
            if count < 0, errno == EINTR { continue }
            guard count >= 0 else { throw HostFailure("read \(name): \(errnoText(errno))") }
            if count == 0 { break }
            remaining -= count
            hash.update(buffer[..<count])
            var written = 0
            while let output, written < count {
                let result = buffer[written..<count].withUnsafeBytes {
                    write(output, $0.baseAddress, $0.count)
                }
                if result < 0, errno == EINTR { continue }
                guard result > 0 else { throw HostFailure("copy \(name): \(errnoText(errno))") }
                written += result
            }
        }
        return hash.digest()
    }

    /// Returns an `O_PATH` descriptor for `path`. Follows only symbolic links that root owns: with any other
    /// link, its owner could choose which of root's executables runs.
    private static func resolve(_ path: String) throws(HostFailure) -> Int32 {
        var pending = components(of: path).reversed() as [String]
        var current = AT_FDCWD
        defer { if current >= 0 { close(current) } }
        var links = 0
        while let name = pending.popLast() {
            let next = openat(current, name, pathOnly | O_NOFOLLOW | O_CLOEXEC)
            guard next >= 0 else { throw HostFailure("\(path): \(errnoText(errno))") }
            var status = stat()
            guard fstat(next, &status) == 0, status.st_mode & S_IFMT == S_IFLNK else {
                if current >= 0 { close(current) }
                current = next
                continue
            }
            defer { close(next) }
            guard status.st_uid == 0 else {
                throw HostFailure("\(path): the symbolic link \(name) must be owned by root")
            }
            links += 1
            guard links <= linkLimit else { throw HostFailure("\(path): \(errnoText(ELOOP))") }
            var target = [CChar](repeating: 0, count: Int(PATH_MAX))
            let count = readlinkat(next, "", &target, target.count)
            guard count > 0 else { throw HostFailure("\(path): \(errnoText(errno))") }
            let bytes = target.prefix(count).map { UInt8(bitPattern: $0) }
            pending += components(of: String(decoding: bytes, as: UTF8.self)).reversed()
        }
        let result = current
        current = -1
        return result
    }

    /// Splits bytes rather than characters: a slash and a combining mark are one character.
    private static func components(of path: String) -> [String] {
        let slash = UInt8(ascii: "/")
        let names = path.utf8.split(separator: slash).map { String(decoding: $0, as: UTF8.self) }
        return [path.utf8.first == slash ? "/" : "."] + names
    }
}
