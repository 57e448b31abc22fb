import Glibc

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
