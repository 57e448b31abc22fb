import Cryptography
import Glibc
import MeshBase
import ProcessSupport

/// The file that holds an admin key; docs/development/protocols/token.md has its layout.
package enum AdminKeyFile {
    private static let prefix = "evpnadmin1"

    /// Reads the admin key and the ID of its mesh.
    package static func read(_ path: String, option: String = "--admin-key") throws(CommandFailure)
        -> AdminKey
    {
        var bytes = try readFile(path, limit: 1_024, option: option)
        defer { zeroize(&bytes) }
        let words = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 1, words[0].hasPrefix(prefix),
            var layout = [UInt8](base64URL: words[0].dropFirst(prefix.count)), layout.count == 53
        else {
            throw .usageError(
                option, "\(path) does not contain an admin key",
                fix: "specify a key file that `token new` or `admin add` created")
        }
        defer { zeroize(&layout) }
        guard layout[0] == 1, sha256(Array(layout[..<49])).bytes.prefix(4) == layout[49...] else {
            throw .usageError(
                option, "\(path) is corrupt or truncated", fix: "restore it from a backup")
        }
        let key = SigningKey(seed: SecretBytes(copying: Array(layout[17..<49])))
        return AdminKey(key, meshID: Array(layout[1..<17]))
    }

    /// Durably creates a file with mode 0600. Never overwrites one.
    package static func create(_ path: String, with key: AdminKey) throws(CommandFailure) {
        var layout: [UInt8] = [1] + key.meshID + key.signingKey.seed.exposedCopy()
        defer { zeroize(&layout) }
        var text = Array("\(prefix)\((layout + sha256(layout).bytes.prefix(4)).base64URL)\n".utf8)
        defer { zeroize(&text) }
        try createFile(path, contents: text)
    }
}

/// Durably creates a file with mode 0600. Never overwrites one, and leaves none after an error.
package func createFile(_ path: String, contents: [UInt8]) throws(CommandFailure) {
    let descriptor = try openNewFile(path)
    defer { close(descriptor) }
    errno = 0
    write(bytes: contents, to: descriptor)
    guard lseek(descriptor, 0, SEEK_CUR) == contents.count, fsync(descriptor) == 0 else {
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
