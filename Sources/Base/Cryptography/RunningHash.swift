import CSodium
import MeshBase

/// SHA-256 of data that does not fit into memory, such as a datastore's snapshot.
package struct IncrementalSHA256 {
    private var state = crypto_hash_sha256_state()

    package init() {
        crypto_hash_sha256_init(&state)
    }

    package mutating func update(_ bytes: ArraySlice<UInt8>) {
        bytes.withUnsafeBufferPointer { buffer in
            guard let start = buffer.baseAddress else { return }
            crypto_hash_sha256_update(&state, start, UInt64(buffer.count))
        }
    }

    /// Returns the hash of the data so far. Further updates are allowed.
    package func digest() -> Bytes32 {
        var end = state
        var output = [UInt8](repeating: 0, count: 32)
        crypto_hash_sha256_final(&end, &output)
        return Bytes32(output).unsafelyUnwrapped
    }
}
