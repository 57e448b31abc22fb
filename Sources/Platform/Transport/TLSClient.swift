import COpenSSL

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
    }

    deinit {
        SSL_CTX_free(pointer)
    }
}
