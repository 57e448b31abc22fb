import COpenSSL
import Glibc

/// The configuration that TLS clients share: the trusted CAs, and TLS 1.2 or later (RFC 8310
/// section 9, RFC 9325 section 3.1.1).
package final class TLSClientContext: @unchecked Sendable {
    /// Immutable after initialization. OpenSSL reference-counts and locks the state that sessions
    /// share.
    let pointer: OpaquePointer

    /// Trusts the system's CAs, or those in SSL_CERT_FILE and SSL_CERT_DIR (openssl-env(7)).
    /// Returns `nil` if OpenSSL cannot be initialized.
    package init?() {
        guard let context = SSL_CTX_new(TLS_client_method()) else { return nil }
        pointer = context
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, nil)
        guard copenssl_require_tls12(context) == 1, SSL_CTX_set_default_verify_paths(context) == 1
        else { return nil }
        guard getenv("SSL_CERT_FILE") == nil, getenv("SSL_CERT_DIR") == nil else { return }
        _ = Self.bundles.contains { SSL_CTX_load_verify_locations(context, $0, nil) == 1 }
        SSL_CTX_load_verify_locations(context, nil, "/etc/ssl/certs")
        ERR_clear_error()
    }

    /// OpenSSL's default paths are those of the distribution that built the binary.
    private static let bundles: [String] = [
        "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
        "/etc/pki/tls/certs/ca-bundle.crt", "/etc/ssl/ca-bundle.pem", "/etc/ssl/cert.pem",
    ]

    /// Trusts only `authorities`. Returns `nil` if a certificate or the key is not valid DER.
    ///
    /// - Parameters:
    ///   - authorities: `nil` to accept any server.
    ///   - identity: the client's certificate followed by its issuers, and its key.
    ///   - applicationProtocol: the name to offer with ALPN (RFC 7301).
    package init?(
        authorities: [[UInt8]]?, identity: (chain: [[UInt8]], key: [UInt8])?,
        applicationProtocol: String
    ) {
        guard let context = SSL_CTX_new(TLS_client_method()) else { return nil }
        pointer = context
        defer { ERR_clear_error() }
        SSL_CTX_set_verify(context, authorities == nil ? SSL_VERIFY_NONE : SSL_VERIFY_PEER, nil)
        let store = SSL_CTX_get_cert_store(context)
        let names = [UInt8(clamping: applicationProtocol.utf8.count)] + applicationProtocol.utf8
        guard copenssl_require_tls12(context) == 1,
            SSL_CTX_set_alpn_protos(context, names, UInt32(names.count)) == 0,
            // A cluster's CA may be an intermediate CA whose root is not listed.
            X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN)) == 1,
            Self.load(authorities ?? [], with: { X509_STORE_add_cert(store, $0) == 1 }),
            identity.map({ use($0.chain, key: $0.key) }) ?? true
        else { return nil }
    }

    private func use(_ chain: [[UInt8]], key der: [UInt8]) -> Bool {
        let key = der.withUnsafeBufferPointer { bytes in
            var cursor = bytes.baseAddress
            return bytes.isEmpty ? nil : d2i_AutoPrivateKey(nil, &cursor, bytes.count)
        }
        guard let key else { return false }
        defer { EVP_PKEY_free(key) }
        return Self.load(chain.prefix(1)) { SSL_CTX_use_certificate(pointer, $0) == 1 }
            && Self.load(chain.dropFirst()) {
                SSL_CTX_ctrl(pointer, SSL_CTRL_CHAIN_CERT, 1, UnsafeMutableRawPointer($0)) == 1
            }
            && SSL_CTX_use_PrivateKey(pointer, key) == 1 && SSL_CTX_check_private_key(pointer) == 1
    }

    private static func load(
        _ certificates: some Sequence<[UInt8]>, with add: (OpaquePointer) -> Bool
    ) -> Bool {
        certificates.allSatisfy { der in
            let certificate = der.withUnsafeBufferPointer { bytes in
                var cursor = bytes.baseAddress
                return d2i_X509(nil, &cursor, bytes.count)
            }
            defer { X509_free(certificate) }
            return certificate.map(add) ?? false
        }
    }

    deinit {
        SSL_CTX_free(pointer)
    }
}
