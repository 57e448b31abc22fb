import Cryptography
import MeshBase
import ProcessSupport

/// The file that holds an admin key; docs/development/protocols/token.md has its layout.
package enum AdminKeyFile {
    private static let prefix = "evpnadmin1"

    /// Reads the admin key and the ID of its mesh.
    package static func read(_ path: String) throws(CommandFailure) -> AdminKey {
        let option = "--admin-key"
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

    /// The files beside an owner key's file that hold the owners before it, newest first.
    static func previousPath(of path: String, _ position: Int) -> String {
        path + ".previous" + (position == 0 ? "" : "\(position + 1)")
    }

    /// The previous owner keys that `admin move` has saved beside `path`. They decrypt older backups.
    static func previousKeys(of path: String) -> [AdminKey] {
        var keys: [AdminKey] = []
        while let key = try? read(previousPath(of: path, keys.count)) { keys.append(key) }
        return keys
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
