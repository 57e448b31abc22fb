import Cryptography
import MeshBase

/// The two private keys of a node's identity.
package struct IdentitySecrets: Sendable {
    /// The seed of the Ed25519 signing key.
    package let signingSeed: SecretBytes
    /// The X25519 handshake key.
    package let tunnelSecret: SecretBytes

    package init(signingSeed: SecretBytes, tunnelSecret: SecretBytes) {
        self.signingSeed = signingSeed
        self.tunnelSecret = tunnelSecret
    }
}

/// The `identity` file. It is created once with mode 0600, and never overwritten.
package enum IdentityFile {
    package static let name = "identity"
    static let kind = FileKind(tag: "EVid", version: 1)
    private static let payloadSize = 2 * SecretBytes.count

    /// Returns the stored secrets, or `nil` if the file is missing.
    ///
    /// - Throws: if the file is truncated, corrupt, from a newer release, or accessible to other
    ///   users. The file is left unchanged, because a new identity would make this a different
    ///   node.
    package static func load(in directory: StateDirectory) throws(StorageError) -> IdentitySecrets?
    {
        let path = directory.path(of: name)
        guard let status = try directory.fileSystem.lookUp(path) else { return nil }
        guard status.mode & 0o077 == 0 else {
            throw .tooPermissive(path: path, mode: status.mode, wanted: 0o600)
        }
        guard var (payload, _) = try file(directory).load() else { return nil }
        defer { zeroize(&payload) }
        guard payload.count == payloadSize else {
            throw .corrupt(path: path, detail: "its length is invalid")
        }
        return IdentitySecrets(
            signingSeed: SecretBytes(copying: payload[..<SecretBytes.count]),
            tunnelSecret: SecretBytes(copying: payload[SecretBytes.count...]))
    }

    /// Stores the secrets of a new identity. They are durable when this returns.
    package static func create(_ secrets: IdentitySecrets, in directory: StateDirectory)
        throws(StorageError)
    {
        guard try !directory.holds(name) else {
            throw .alreadyExists(path: directory.path(of: name))
        }
        var seed = secrets.signingSeed.exposedCopy()
        var tunnel = secrets.tunnelSecret.exposedCopy()
        var payload = seed + tunnel
        defer {
            zeroize(&seed)
            zeroize(&tunnel)
            zeroize(&payload)
        }
        try file(directory).store(payload)
    }

    private static func file(_ directory: StateDirectory) -> AtomicFile {
        AtomicFile(name: name, kind: kind, limit: payloadSize, in: directory)
    }
}
