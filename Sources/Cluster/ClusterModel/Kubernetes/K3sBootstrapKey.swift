import Cryptography
import MeshBase

/// The etcd key under which K3s stores the CA keys, encrypted with one server token (K3s v1.34,
/// `storageKey` in pkg/cluster/encrypt.go).
///
/// `k3s token rotate` creates the new token's key and deletes the previous one. Of two tokens, the
/// one whose key was created later is therefore the valid one.
package struct K3sBootstrapKey: Hashable, Sendable {
    /// The start of etcd's `KeyValue` message for this key: field 1 is the key, and field 2, a
    /// varint, is the revision that created it. A deletion has no such field.
    package let prefix: [UInt8]

    package init(secret: String) {
        let key = Array("/bootstrap/\(sha256(Array(secret.utf8)).description.prefix(12))".utf8)
        prefix = [0x0A, UInt8(clamping: key.count)] + key + [0x10]
    }

    /// The longest varint that ``revision(in:)`` accepts, for 63 bits.
    package static let revisionSize = 9

    /// Decodes the bytes after ``prefix``. Returns `nil` if they hold no complete number.
    package static func revision(in bytes: some Sequence<UInt8>) -> UInt64? {
        var revision: UInt64 = 0
        for (index, byte) in bytes.prefix(revisionSize).enumerated() {
            revision |= UInt64(byte & 0x7F) << (7 * index)
            if byte < 0x80 { return revision }
        }
        return nil
    }
}
