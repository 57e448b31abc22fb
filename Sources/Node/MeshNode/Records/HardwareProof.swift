import Cryptography
import MeshBase

/// Shows that a node runs on certain hardware, without revealing the hardware's identifiers. It is
/// published in the ledger bucket `machines` under the key `hardware`.
///
///     size  field
///     32    the public key that derives from the identifiers and the mesh
///     64    its signature over the node's ID, so that a copy of the entry is worthless
///     1     flags: 1 if shared; other bits and trailing bytes are skipped
struct HardwareProof: Hashable, Sendable {
    static let key: String = "hardware"

    let publicKey: NodeID
    private let signature: Signature
    /// Whether two nodes with this key have run at the same time, so that it identifies no machine.
    var isShared: Bool = false

    init(secret: SecretBytes, meshID: [UInt8], node: NodeID) {
        let key = SigningKey(seed: deriveKey(from: secret, label: "hardware", context: meshID))
        publicKey = key.publicKey
        signature = key.sign(Self.message(for: node))
    }

    /// Returns `nil` unless `bytes` are a valid proof for `node`.
    init?(decoding bytes: [UInt8], of node: NodeID) {
        var reader = ByteReader(bytes)
        guard let key = try? reader.readBytes32(), let signature = try? reader.readSignature(),
            let flags = try? reader.readByte(),
            signature.isValid(for: Self.message(for: node), by: NodeID(key))
        else { return nil }
        publicKey = NodeID(key)
        self.signature = signature
        isShared = flags & 1 != 0
    }

    var encoded: [UInt8] { publicKey.bytes.bytes + signature.bytes + [isShared ? 1 : 0] }

    private static func message(for node: NodeID) -> [UInt8] {
        Array("edgevpn-swift hardware".utf8) + node.bytes.bytes
    }
}

extension Records {
    /// Publishes this run's proof, or deletes that of a previous run if there is none.
    mutating func publishHardware(secret: SecretBytes?, _ context: inout StepContext) {
        guard let secret else {
            // A deletion needs no room, and fails only once all versions are used.
            try? delete(bucket: MachineRecord.bucket, key: HardwareProof.key, &context)
            return
        }
        var proof = HardwareProof(secret: secret, meshID: token.meshID, node: node)
        let stored = ledger.entry(bucket: MachineRecord.bucket, key: HardwareProof.key, owner: node)
            .flatMap { HardwareProof(decoding: $0.value, of: node) }
        if let stored, stored.publicKey == proof.publicKey { proof.isShared = stored.isShared }
        publish(proof, &context)
    }

    mutating func publish(_ proof: HardwareProof, _ context: inout StepContext) {
        hardware = proof
        publish(
            bucket: MachineRecord.bucket, key: HardwareProof.key, value: proof.encoded, &context)
    }
}
