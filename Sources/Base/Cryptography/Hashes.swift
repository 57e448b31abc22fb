import COpenSSL
import CSodium
import MeshBase

/// SHA-256 of `bytes` (FIPS 180-4).
package func sha256(_ bytes: [UInt8]) -> Bytes32 {
    var output = [UInt8](repeating: 0, count: 32)
    crypto_hash_sha256(&output, bytes, UInt64(bytes.count))
    return Bytes32(output).unsafelyUnwrapped
}

/// SHA-1 (RFC 3174), for the keys of Mainline DHT items. It is not collision resistant, so nothing
/// security-critical depends on it.
package func sha1(_ bytes: [UInt8]) -> [UInt8] {
    var output = [UInt8](repeating: 0, count: 20)
    copenssl_sha1(bytes, bytes.count, &output)
    return output
}

/// SipHash-2-4 under a key of 16 bytes, in the 8 bytes that RFC 9018 puts into a DNS cookie.
package func sipHash24(_ bytes: [UInt8], key: [UInt8]) -> [UInt8] {
    precondition(key.count == 16)
    var output = [UInt8](repeating: 0, count: 8)
    crypto_shorthash_siphash24(&output, bytes, UInt64(bytes.count), key)
    return output
}

/// HMAC-SHA256 (RFC 2104) with a key of any length.
package func hmacSHA256(key: [UInt8], _ message: [UInt8]) -> Bytes32 {
    var state = crypto_auth_hmacsha256_state()
    var output = [UInt8](repeating: 0, count: 32)
    crypto_auth_hmacsha256_init(&state, key, key.count)
    crypto_auth_hmacsha256_update(&state, message, UInt64(message.count))
    crypto_auth_hmacsha256_final(&state, &output)
    sodium_memzero(&state, MemoryLayout.size(ofValue: state))
    return Bytes32(output).unsafelyUnwrapped
}

/// HKDF-SHA256 (RFC 5869) with an empty salt. Every derived key comes from here, each with its own
/// label.
///
/// - Parameters:
///   - secret: The input keying material.
///   - label: The key's purpose. Different labels give independent keys.
///   - context: Additional bytes to bind the key to.
package func deriveKey(from secret: SecretBytes, label: String, context: [UInt8] = [])
    -> SecretBytes
{
    var material = secret.exposedCopy()
    defer { zeroize(&material) }
    var pseudorandomKey = hmacSHA256(key: [UInt8](repeating: 0, count: 32), material).bytes
    defer { zeroize(&pseudorandomKey) }
    let text = Array("edgevpn-swift \(label)".utf8)
    var info = ByteWriter()
    info.write(short: text)
    info.write(raw: context)
    info.write(UInt8(1))
    return SecretBytes(hmacSHA256(key: pseudorandomKey, info.bytes))
}
