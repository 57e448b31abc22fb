import COpenSSL

/// A TLS connection without I/O, which converts between plaintext and TLS records. It is not
/// thread-safe.
///
/// No application data is sent until the handshake completes, including the verification of the
/// server if the context requires it.
package final class TLSSession {
    private let session: OpaquePointer
    /// Owned by the session.
    private let fromWire: OpaquePointer
    private let toWire: OpaquePointer
    /// Plaintext that is buffered until the handshake completes.
    private var pendingPlaintext: [UInt8] = []
    package private(set) var isOpen = false
    /// The reason for a fatal error.
    package private(set) var failure: String?
    /// Whether the peer has sent close_notify.
    package private(set) var hasEnded = false

    private init?(_ context: OpaquePointer) {
        guard let session = SSL_new(context) else { return nil }
        guard let fromWire = BIO_new(BIO_s_mem()), let toWire = BIO_new(BIO_s_mem()) else {
            SSL_free(session)
            return nil
        }
        SSL_set_bio(session, fromWire, toWire)
        self.session = session
        self.fromWire = fromWire
        self.toWire = toWire
    }

    /// Creates a client session.
    ///
    /// - Parameters:
    ///   - name: The DNS name or IP address that the server's certificate must match.
    ///   - isAddress: Whether `name` is an IP address.
    package convenience init?(_ context: TLSClientContext, name: String, isAddress: Bool) {
        self.init(context.pointer)
        let isSet =
            isAddress
            ? X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), name) == 1
            : SSL_set1_host(session, name) == 1 && copenssl_set_server_name(session, name) == 1
        guard isSet else { return nil }
        SSL_set_connect_state(session)
        advance()
    }

    /// Creates a client or server session that does not authenticate its peer.
    package convenience init?(_ context: TLSAnonymousContext) {
        self.init(context.pointer)
        if context.isServer {
            SSL_set_accept_state(session)
        } else {
            SSL_set_connect_state(session)
        }
        advance()
    }

    deinit {
        SSL_free(session)
    }

    /// Processes received bytes and appends the plaintext to `plain`.
    package func receive(_ bytes: [UInt8], into plain: inout [UInt8]) {
        var rest = bytes[...]
        while !rest.isEmpty, failure == nil {
            let taken = rest.withUnsafeBytes {
                BIO_write(fromWire, $0.baseAddress, Int32(clamping: $0.count))
            }
            guard taken > 0 else { return fail("out of memory") }
            rest = rest.dropFirst(Int(taken))
            advance()
        }
        guard isOpen else { return }
        var chunk = [UInt8](repeating: 0, count: 16_384)
        while failure == nil {
            ERR_clear_error()
            let count = SSL_read(session, &chunk, Int32(chunk.count))
            guard count > 0 else {
                recordError(of: count)
                return
            }
            plain.append(contentsOf: chunk[..<Int(count)])
        }
    }

    /// Encrypts `bytes`, or buffers them until the handshake completes.
    package func send(_ bytes: [UInt8]) {
        guard isOpen else {
            pendingPlaintext += bytes
            return
        }
        guard failure == nil, !bytes.isEmpty else { return }
        ERR_clear_error()
        // A memory BIO never accepts a partial write.
        let count = SSL_write(session, bytes, Int32(clamping: bytes.count))
        if count <= 0 { recordError(of: count) }
    }

    /// Removes and returns the bytes to send to the peer.
    package func takeOutput() -> [UInt8] {
        let waiting = BIO_ctrl_pending(toWire)
        guard waiting > 0 else { return [] }
        return [UInt8](unsafeUninitializedCapacity: waiting) { room, count in
            count = max(0, Int(BIO_read(toWire, room.baseAddress, Int32(clamping: waiting))))
        }
    }

    private func advance() {
        guard !isOpen, failure == nil else { return }
        ERR_clear_error()
        let result = SSL_do_handshake(session)
        guard result == 1 else { return recordError(of: result) }
        isOpen = true
        let buffered = pendingPlaintext
        pendingPlaintext = []
        send(buffered)
    }

    private func recordError(of result: Int32) {
        switch SSL_get_error(session, result) {
        case SSL_ERROR_WANT_READ, SSL_ERROR_WANT_WRITE: break
        case SSL_ERROR_ZERO_RETURN: hasEnded = true
        default:
            let verdict = SSL_get_verify_result(session)
            let reason =
                verdict == X509_V_OK
                ? ERR_reason_error_string(ERR_peek_error()).map { String(cString: $0) }
                : X509_verify_cert_error_string(verdict).map { String(cString: $0) }
            fail(reason ?? "the connection failed")
        }
    }

    private func fail(_ reason: String) {
        failure = reason
    }
}
