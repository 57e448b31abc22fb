import CBLAKE2

/// BLAKE2s (RFC 7693), the hash of WireGuard's handshake. libsodium has only BLAKE2b, and OpenSSL's
/// depends on the machine's configuration file.
package enum BLAKE2s {
    /// The digest of the concatenation of `parts`.
    ///
    /// - Parameters:
    ///   - outputCount: digest length, 1...32 bytes.
    ///   - key: up to 32 bytes; an empty key makes the plain hash.
    package static func hash(_ parts: [UInt8]..., outputCount: Int = 32, key: [UInt8] = [])
        -> [UInt8]
    {
        var input = parts.flatMap { $0 }
        defer { zeroize(&input) }
        var output = [UInt8](repeating: 0, count: outputCount)
        let status = blake2s(&output, input, key, outputCount, input.count, key.count)
        precondition(status == 0, "the digest or the key has an invalid length")
        return output
    }

    /// HMAC (RFC 2104) over BLAKE2s with its 64-byte block, as Noise's HKDF needs it. Not the
    /// same as keyed BLAKE2s.
    package static func hmac(key: [UInt8], _ parts: [UInt8]...) -> [UInt8] {
        let short = key.count > 64 ? hash(key) : key
        let padded = short + [UInt8](repeating: 0, count: 64 - short.count)
        let inner = hash(padded.map { $0 ^ 0x36 }, parts.flatMap { $0 })
        return hash(padded.map { $0 ^ 0x5C }, inner)
    }
}
