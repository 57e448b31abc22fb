import Cryptography
import MeshBase
import ProcessSupport
import Runtime

/// The file that `--admin-key` creates; docs/development/protocols/token.md has its layout.
package enum AdminKeyFile {
    private static let prefix = "evpnadmin1"

    /// Reads the admin key and the ID of its mesh.
    package static func read(_ path: String, option: String = "--admin-key") throws(CommandFailure)
        -> AdminKey
    {
        var bytes: [UInt8]
        do throws(ReadFailure) {
            bytes = try readFile(path, limit: 1_024)
        } catch {
            throw .usageError(
                option, "\(path) cannot be read: \(error.reason)", fix: "specify a readable file")
        }
        defer { zeroize(&bytes) }
        let words = String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard words.count == 1, words[0].hasPrefix(prefix),
            var layout = [UInt8](base64URL: words[0].dropFirst(prefix.count)), layout.count == 53
        else {
            throw .usageError(
                option, "\(path) does not contain an admin key",
                fix: "specify the file that `token new --admin-key` created")
        }
        defer { zeroize(&layout) }
        guard layout[0] == 1, sha256(Array(layout[..<49])).bytes.prefix(4) == layout[49...] else {
            throw .usageError(
                option, "\(path) is corrupt or truncated", fix: "restore it from a backup")
        }
        let key = SigningKey(seed: SecretBytes(copying: Array(layout[17..<49])))
        return AdminKey(rootKey: key, meshID: Array(layout[1..<17]))
    }

    static func text(rootKey: SigningKey, meshID: [UInt8]) -> String {
        var layout: [UInt8] = [1] + meshID + rootKey.seed.exposedCopy()
        defer { zeroize(&layout) }
        let checksum = sha256(layout).bytes.prefix(4)
        return prefix + (layout + checksum).base64URL + "\n"
    }
}
