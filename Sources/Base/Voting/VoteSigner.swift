import Cryptography
import MeshBase

/// Signs as this node and verifies other nodes' signatures.
///
/// Production uses Ed25519 (``NodeKeySigner``), and the simulator uses a keyed hash.
package protocol VoteSigner: Sendable {
    /// - Returns: 64 bytes.
    func sign(_ bytes: [UInt8]) -> [UInt8]
    func verify(_ signature: [UInt8], _ bytes: [UInt8], by node: NodeID) -> Bool
}

/// Ed25519 with the node's own key.
package struct NodeKeySigner: VoteSigner {
    private let key: SigningKey

    package init(_ key: SigningKey) {
        self.key = key
    }

    package func sign(_ bytes: [UInt8]) -> [UInt8] {
        key.sign(bytes).bytes
    }

    package func verify(_ signature: [UInt8], _ bytes: [UInt8], by node: NodeID) -> Bool {
        Signature(signature)?.isValid(for: bytes, by: node) ?? false
    }
}
