import COpenSSL
import Glibc

/// A parsed X.509 certificate.
struct Certificate: Hashable {
    let der: [UInt8]
    let object: OpenSSLObject

    init?(der: [UInt8]) {
        guard
            let object = OpenSSLObject.decode(der, free: X509_free, with: { d2i_X509(nil, $0, $1) })
        else { return nil }
        self.der = der
        self.object = object
    }

    static func == (first: Certificate, second: Certificate) -> Bool { first.der == second.der }

    func hash(into hasher: inout Hasher) { hasher.combine(der) }

    /// The start and the end of the validity period, in seconds since 1970.
    var start: Int? { object.use { Self.seconds(X509_get0_notBefore($0)) } }
    var expiry: Int? { object.use { Self.seconds(X509_get0_notAfter($0)) } }

    private static func seconds(_ value: UnsafePointer<ASN1_TIME>?) -> Int? {
        var time = tm()
        return ASN1_TIME_to_tm(value, &time) == 1 ? timegm(&time) : nil
    }

    var commonName: String? {
        var name = [CChar](repeating: 0, count: 320)
        let count = object.use {
            X509_NAME_get_text_by_NID(X509_get_subject_name($0), NID_commonName, &name, 320)
        }
        guard count > 0 else { return nil }
        return String(
            decoding: name.prefix(Int(count)).map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
    }

    var isCA: Bool { object.use { X509_get_extension_flags($0) & UInt32(EXFLAG_CA) != 0 } }

    /// Whether the key usage extension is present and has `keyCertSign`.
    var maySignCertificates: Bool {
        object.use {
            X509_get_extension_flags($0) & UInt32(EXFLAG_KUSAGE) != 0
                && X509_get_key_usage($0) & UInt32(KU_KEY_CERT_SIGN) != 0
        }
    }

    var subjectKeyID: [UInt8]? { object.use { bytes(of: X509_get0_subject_key_id($0)) } }

    var authorityKeyID: [UInt8]? { object.use { bytes(of: X509_get0_authority_key_id($0)) } }

    private func bytes(of string: UnsafePointer<ASN1_STRING>?) -> [UInt8]? {
        string.map {
            Array(
                UnsafeBufferPointer(
                    start: ASN1_STRING_get0_data($0), count: Int(ASN1_STRING_length($0))))
        }
    }

    func isFor(_ key: P256Key) -> Bool {
        object.use { own in key.object.use { X509_check_private_key(own, $0) == 1 } }
    }

    /// Whether `issuer` has this certificate's issuer name, and its key made the signature.
    func isSigned(by issuer: Certificate) -> Bool {
        object.use { own in
            issuer.object.use { issuer in
                guard let key = X509_get0_pubkey(issuer) else { return false }
                return X509_NAME_cmp(X509_get_issuer_name(own), X509_get_subject_name(issuer)) == 0
                    && X509_verify(own, key) == 1
            }
        }
    }

    func includes(_ name: AlternativeName) -> Bool {
        object.use { own in
            switch name {
            case .address(let bytes): return X509_check_ip(own, bytes, bytes.count, 0) == 1
            case .dns(let text):
                let exact = X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT
                return X509_check_host(own, text, text.utf8.count, UInt32(exact), nil) == 1
            }
        }
    }
}

/// A subject alternative name (RFC 5280 section 4.2.1.6).
enum AlternativeName {
    case address([UInt8])
    case dns(String)
}

/// Whether a DER certificate lists `dnsName` among its subject alternative names.
func isCertificate(_ der: [UInt8], validFor dnsName: String) throws(HostFailure) -> Bool {
    try required(Certificate(der: der), "reading a certificate").includes(.dns(dnsName))
}

/// Encodes a DER certificate as PEM.
package func certificatePEM(_ der: [UInt8]) -> String {
    PEM.encode(der, label: "CERTIFICATE") + "\n"
}

/// Decodes the first certificate of a PEM file to DER.
package func certificateDER(_ pem: String) throws(HostFailure) -> [UInt8] {
    try required(PEM.decode(pem, label: "CERTIFICATE").first, "reading a certificate")
}

/// Turns a missing result into a failure. OpenSSL's own messages may quote their input.
func required<Value>(_ value: Value?, _ action: String) throws(HostFailure) -> Value {
    guard let value else { throw HostFailure("\(action) failed") }
    return value
}
