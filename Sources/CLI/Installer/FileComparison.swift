import Glibc
import LinuxIO

/// Compares an installed file with what `install` would write. A file that cannot be read differs.
enum FileComparison {
    private static let chunkSize: Int = 65_536

    static func isFile(_ path: String, with bytes: [UInt8], mode: mode_t) -> Bool {
        isFile(path, size: bytes.count, mode: mode) { Array(bytes[$0]) }
    }

    static func isFile(_ path: String, copyOf source: String, mode: mode_t) -> Bool {
        let file = open(source, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return false }
        defer { close(file) }
        var status = stat()
        return fstat(file, &status) == 0
            && isFile(path, size: status.st_size, mode: mode) { read($0, of: file) }
    }

    /// Compares in chunks, because image archives can be a gigabyte in size.
    private static func isFile(
        _ path: String, size: Int, mode: mode_t, expected: (Range<Int>) -> [UInt8]?
    ) -> Bool {
        var status = stat()
        guard lstat(path, &status) == 0, status.st_mode == S_IFREG | mode, status.st_size == size
        else { return false }
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return false }
        defer { close(file) }
        return stride(from: 0, to: size, by: chunkSize).allSatisfy { start in
            let range = start..<min(start + chunkSize, size)
            guard let found = read(range, of: file), let wanted = expected(range) else {
                return false
            }
            return memcmp(found, wanted, range.count) == 0
        }
    }

    private static func read(_ range: Range<Int>, of file: Int32) -> [UInt8]? {
        var bytes = makeReadBuffer(count: range.count)
        return pread(file, &bytes, range.count, range.lowerBound) == range.count ? bytes : nil
    }
}
