import MeshBase

extension NodeID {
    /// The ID of a simulated identity. IDs sort by their numbers.
    package static func numbered(_ number: Int) -> NodeID {
        NodeID(
            Bytes32(word0: UInt64(number + 1) << 32, word1: 0, word2: 0, word3: UInt64(number)))
    }
}
