import COpenSSL

/// A TLS context without peer authentication, for tunneling self-authenticating traffic through
/// networks that allow only TLS. It gives no protection against an on-path attacker.
package final class TLSAnonymousContext: @unchecked Sendable {
    /// Immutable after initialization. OpenSSL reference-counts and locks the state that sessions
    /// share.
    let pointer: OpaquePointer
    let isServer: Bool

    /// A server presents a self-signed certificate. Returns `nil` if OpenSSL cannot be initialized.
    package init?(isServer: Bool) {
        guard
            let context = SSL_CTX_new(isServer ? TLS_server_method() : TLS_client_method())
        else { return nil }
        pointer = context
        self.isServer = isServer
        SSL_CTX_set_verify(context, SSL_VERIFY_NONE, nil)
        guard copenssl_require_tls12(context) == 1,
            !isServer || copenssl_use_own_certificate(context) == 1
        else { return nil }
    }

    deinit {
        SSL_CTX_free(pointer)
    }
}
