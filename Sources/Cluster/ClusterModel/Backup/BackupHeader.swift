import Cryptography
import MeshBase

/// Why a backup cannot be used.
package enum BackupError: Error, Hashable, Sendable, CustomStringConvertible {
    case notABackup
    case laterRelease
    case truncated
    case altered

    /// Completes a sentence that starts with the file's name.
    package var description: String {
        switch self {
        case .notABackup: "is not a backup"
        case .laterRelease: "was written by a later release"
        case .truncated: "is truncated"
        case .altered: "is damaged or was altered"
        }
    }
}

/// The unencrypted start of a backup file. See docs/development/protocols/backups.md.
///
///     size   field
///     14     "EDGEVPN-BACKUP"
///     1      layout version, 1
///     16     mesh ID
///     32     the owner key to which the file is encrypted
///     32     the node that wrote it
///     8      seconds since 1970, by that node's clock
///     80     the file key, in a sealed box for the owner
///     64     that node's signature over all of the above
///
/// Only the writer and the owner know the file key, so the signature also covers what it encrypts.
package struct BackupHeader: Hashable, Sendable {
    package let meshID: [UInt8]
    package let owner: NodeID
    package let origin: NodeID
    package let createdUnixSeconds: UInt64
    private let sealedKey: [UInt8]
    private var signature: [UInt8] = []

    package static let encodedCount: Int = 247
    private static let magic: [UInt8] = Array("EDGEVPN-BACKUP".utf8)
    private static let layoutVersion: UInt8 = 1

    /// Whether a file that starts with `bytes` is meant to be a backup.
    package static func isStart(ofBackup bytes: [UInt8]) -> Bool { bytes.starts(with: magic) }

    /// Returns `nil` if `owner` is not a valid key.
    package init?(
        meshID: [UInt8], owner: NodeID, fileKey: SecretBytes, createdUnixSeconds: UInt64,
        signer: SigningKey
    ) {
        var key = fileKey.exposedCopy()
        defer { zeroize(&key) }
        guard let sealed = StaticPublicKey(ofSigner: owner).flatMap({ SealedBox.seal(key, to: $0) })
        else { return nil }
        self.meshID = meshID
        self.owner = owner
        origin = signer.publicKey
        self.createdUnixSeconds = createdUnixSeconds
        sealedKey = sealed
        signature = signer.sign(signedBytes).bytes
    }

    /// Also verifies the signature.
    package init(decoding bytes: [UInt8]) throws(BackupError) {
        guard Self.isStart(ofBackup: bytes) else { throw .notABackup }
        var reader = ByteReader(Array(bytes.dropFirst(Self.magic.count)))
        if let version = try? reader.readByte(), version > Self.layoutVersion {
            throw .laterRelease
        }
        do throws(DecodingFailure) {
            meshID = try reader.readBytes(16)
            owner = try reader.readNodeID()
            origin = try reader.readNodeID()
            createdUnixSeconds = try reader.readUInt64()
            sealedKey = try reader.readBytes(80)
            signature = try reader.readBytes(64)
        } catch {
            throw .truncated
        }
        guard bytes.starts(with: signedBytes),
            Signature(signature)?.isValid(for: signedBytes, by: origin) == true
        else { throw .altered }
    }

    private var signedBytes: [UInt8] {
        var writer = ByteWriter(capacity: Self.encodedCount)
        writer.write(raw: Self.magic + [Self.layoutVersion] + meshID)
        writer.write(owner)
        writer.write(origin)
        writer.write(createdUnixSeconds)
        writer.write(raw: sealedKey)
        return writer.bytes
    }

    package var encoded: [UInt8] { signedBytes + signature }

    /// Returns `nil` unless `key` is the ``owner``'s.
    package func fileKey(openedWith key: SigningKey) -> SecretBytes? {
        guard var bytes = SealedBox.open(sealedKey, with: StaticPrivateKey(ofSigner: key)) else {
            return nil
        }
        defer { zeroize(&bytes) }
        return SecretBytes(copying: bytes)
    }
}
