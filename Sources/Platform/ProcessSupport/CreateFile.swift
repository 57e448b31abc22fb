import Glibc
import MeshBase

/// Durably creates a file with mode 0600. Never overwrites one, and leaves none after an error.
package func createFile(_ path: String, contents: [UInt8]) throws(CommandFailure) {
    let descriptor = try openNewFile(path)
    defer { close(descriptor) }
    guard write(bytes: contents, to: descriptor), fsync(descriptor) == 0 else {
        let reason = String(cString: strerror(errno))
        unlink(path)
        throw .operating("\(path) cannot be written: \(reason)", fix: "choose another disk")
    }
    let directory = open(path.parentPath, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard directory >= 0 else { return }
    fsync(directory)
    close(directory)
}

/// Creates a file with mode 0600 and returns its descriptor. Never overwrites one.
package func openNewFile(_ path: String) throws(CommandFailure) -> Int32 {
    let descriptor = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
    guard descriptor >= 0 else {
        throw .operating(
            "\(path) cannot be created: \(String(cString: strerror(errno)))",
            fix: "specify a file that does not exist yet, in a directory that you can write to")
    }
    return descriptor
}
