import COpenSSL
import MeshBase

/// SHA-256 of data that does not fit into memory, such as a datastore's snapshot. Unlike libsodium,
/// OpenSSL uses the CPU's SHA instructions.
package struct IncrementalSHA256 {
    private var state: SHA256_CTX = SHA256_CTX()

    package init() {
        copenssl_sha256_init(&state)
    }

    package mutating func update(_ bytes: ArraySlice<UInt8>) {
        bytes.withUnsafeBytes { copenssl_sha256_update(&state, $0.baseAddress, $0.count) }
    }

    /// Returns the hash of the data so far. Further updates are allowed.
    package func digest() -> Bytes32 {
        var output = [UInt8](repeating: 0, count: 32)
        copenssl_sha256_final(state, &output)
        return Bytes32(output).unsafelyUnwrapped
    }
}
