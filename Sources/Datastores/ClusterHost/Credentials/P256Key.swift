import COpenSSL
import Cryptography
import MeshBase

/// An ECDSA private key on the curve P-256.
struct P256Key {
    let object: OpenSSLObject

    /// The DER of the curve's object identifier, prime256v1.
    private static let curve: [UInt8] = [6, 8, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 3, 1, 7]
    /// A SubjectPublicKeyInfo (RFC 5480) up to the coordinates of its uncompressed point.
    private static let publicPrefix: [UInt8] =
        [0x30, 0x59, 0x30, 0x13, 6, 7, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 2, 1] + curve + [3, 66, 0, 4]

    static func generate() -> P256Key? {
        let context = OpenSSLObject(
            EVP_PKEY_CTX_new_from_name(nil, "EC", nil), free: EVP_PKEY_CTX_free)
        return context?.use { context in
            var key: OpaquePointer?
            guard EVP_PKEY_keygen_init(context) == 1,
                EVP_PKEY_CTX_set_group_name(context, "P-256") == 1,
                EVP_PKEY_generate(context, &key) == 1
            else { return nil }
            return P256Key(OpenSSLObject(key, free: EVP_PKEY_free))
        }
    }

    private init?(_ object: OpenSSLObject?) {
        guard let object, P256Key.isSupported(object) else { return nil }
        self.object = object
    }

    /// Parses PKCS #8 or SEC 1.
    init?(der: [UInt8]) {
        self.init(
            OpenSSLObject.decode(der, free: EVP_PKEY_free) { d2i_AutoPrivateKey(nil, $0, $1) })
    }

    /// - Parameter raw: the 32-byte scalar, big-endian.
    init?(raw: [UInt8]) {
        guard raw.count == 32 else { return nil }
        // An ECPrivateKey (RFC 5915) without the public key, which OpenSSL derives.
        var der: [UInt8] = [0x30, 0x31, 2, 1, 1, 4, 32]
        der.reserveCapacity(51)
        der += raw
        der += [0xA0, 10] + P256Key.curve
        defer { zeroize(&der) }
        self.init(der: der)
    }

    /// Whether a key is on P-256 in the only encoding that etcd accepts: a named curve and an
    /// uncompressed point.
    static func isSupported(_ key: OpenSSLObject) -> Bool {
        key.encode(with: i2d_PUBKEY)?.starts(with: publicPrefix) ?? false
    }

    /// The SHA-1 of the public point, which is method 1 of RFC 5280 section 4.2.1.2.
    var id: [UInt8]? {
        guard let point = object.encode(with: i2d_PUBKEY)?.suffix(65) else { return nil }
        var digest = [UInt8](repeating: 0, count: 20)
        return EVP_Digest(Array(point), point.count, &digest, nil, EVP_sha1(), nil) == 1
            ? digest : nil
    }

    /// Secret: the 32-byte scalar.
    var raw: [UInt8]? {
        object.use { key in
            var scalar: OpaquePointer?
            defer { BN_clear_free(scalar) }
            var bytes = [UInt8](repeating: 0, count: 32)
            guard EVP_PKEY_get_bn_param(key, "priv", &scalar) == 1,
                BN_bn2binpad(scalar, &bytes, 32) == 32
            else { return nil }
            return bytes
        }
    }

    /// Secret: the key as PKCS #8.
    var der: [UInt8]? {
        OpenSSLObject(object.use { EVP_PKEY2PKCS8($0) }, free: PKCS8_PRIV_KEY_INFO_free)?
            .encode(with: i2d_PKCS8_PRIV_KEY_INFO)
    }
}
