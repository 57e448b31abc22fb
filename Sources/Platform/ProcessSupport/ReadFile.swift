import Glibc
import MeshBase

/// The system's error message for a failed read.
package struct ReadFailure: Error {
    package var reason: String

    package init(reason: String) {
        self.reason = reason
    }
}

/// The first `limit` bytes of a file or a pipe.
package func readFile(_ path: String, limit: Int) throws(ReadFailure) -> [UInt8] {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { throw ReadFailure(reason: String(cString: strerror(errno))) }
    defer { close(descriptor) }
    var result: [UInt8] = []
    var chunk = [UInt8](repeating: 0, count: 4_096)
    while result.count < limit {
        let count = Glibc.read(descriptor, &chunk, min(chunk.count, limit - result.count))
        if count < 0, errno == EINTR { continue }
        guard count >= 0 else { throw ReadFailure(reason: String(cString: strerror(errno))) }
        if count == 0 { break }
        result += chunk.prefix(count)
    }
    return result
}

/// Reads at most `limit` bytes of a file that the operator specified with `option`.
package func readFile(_ path: String, limit: Int, option: String) throws(CommandFailure) -> [UInt8]
{
    do throws(ReadFailure) {
        return try readFile(path, limit: limit)
    } catch {
        throw .usageError(
            option, "\(path) cannot be read: \(error.reason)", fix: "specify a readable file")
    }
}

/// The text in the first `limit` bytes of a file, or `nil` if it cannot be read.
package func fileText(_ path: String, limit: Int) -> String? {
    (try? readFile(path, limit: limit)).map { String(decoding: $0, as: UTF8.self) }
}

/// The text of a file that the operator has saved; see `savedText`.
package func readSavedText(_ path: String, limit: Int) throws(ReadFailure) -> String {
    let bytes = try readFile(path, limit: limit)
    do { return try savedText(bytes) } catch {
        throw ReadFailure(reason: "line \(error.line) is not UTF-8 text")
    }
}
