import MeshBase
import Voting

/// A keyed hash that replaces Ed25519 in simulations of the state machines. Any instance can verify
/// it. It is a hundred times faster, and simulated nodes do not forge signatures.
package struct KeyedHashSigner: VoteSigner {
    package let node: NodeID

    package init(node: NodeID) {
        self.node = node
    }

    package func sign(_ bytes: [UInt8]) -> [UInt8] {
        var tag = [UInt8](repeating: 0, count: 64)
        let value = hash(bytes)
        for index in 0..<8 { tag[index] = UInt8(truncatingIfNeeded: value >> UInt64(index * 8)) }
        return tag
    }

    package func verify(_ signature: [UInt8], _ bytes: [UInt8], by signer: NodeID) -> Bool {
        signature == KeyedHashSigner(node: signer).sign(bytes)
    }

    private func hash(_ bytes: [UInt8]) -> UInt64 {
        // FNV-1a (Fowler, Noll, Vo), with a final mix so that every bit affects the result.
        var value = 0xcbf2_9ce4_8422_2325 ^ node.bytes.prefix64
        for byte in bytes { value = (value ^ UInt64(byte)) &* 0x0000_0100_0000_01b3 }
        return (value ^ value >> 29) &* 0xbf58_476d_1ce4_e5b9
    }
}
