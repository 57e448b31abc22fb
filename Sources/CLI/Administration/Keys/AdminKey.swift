import Cryptography
import LinuxIO
import MeshBase

/// A mesh's admin key. It signs requests locally and is never transmitted.
package struct AdminKey {
    package let signingKey: SigningKey
    package let meshID: [UInt8]

    package init(_ signingKey: SigningKey, meshID: [UInt8]) {
        self.signingKey = signingKey
        self.meshID = meshID
    }

    /// Generates a key.
    init(newIn meshID: [UInt8]) {
        self.init(SigningKey(seed: SecretBytes(SystemRandom.bytes32())), meshID: meshID)
    }

    /// The public key.
    package var id: NodeID { signingKey.publicKey }
}
