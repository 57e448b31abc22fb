import COpenSSL

/// The content of a certificate or a CSR that is to be signed, with ECDSA and SHA-256.
struct CertificateTemplate {
    var commonName: String
    var extensions: [CertificateExtension]
    var organizations: [String] = []

    /// 9999-12-31T23:59:59Z, the value of "no expiry" (RFC 5280 section 4.1.2.5).
    private static let noExpiry: Int = 253_402_300_799

    /// Returns a certificate for `subjectKey`, valid from 1970 to 9999.
    ///
    /// - Parameter issuer: the certificate of `key`; `nil` for a self-signed certificate.
    func certificate(
        for subjectKey: OpenSSLObject, issuer: Certificate?, key: P256Key
    ) -> Certificate? {
        guard let draft = OpenSSLObject(X509_new(), free: X509_free),
            let serial = OpenSSLObject(BN_new(), free: BN_free)
        else { return nil }
        let isSigned = draft.use { draft in
            let subject = X509_get_subject_name(draft)
            // 159 bits are the most that fit in the 20 bytes of RFC 5280 section 4.1.2.2.
            guard serial.use({ BN_rand($0, 159, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) }) == 1,
                serial.use({ BN_to_ASN1_INTEGER($0, X509_get_serialNumber(draft)) }) != nil,
                X509_set_version(draft, Int(X509_VERSION_3)) == 1, addSubject(to: subject),
                ASN1_TIME_set(X509_getm_notBefore(draft), 0) != nil,
                ASN1_TIME_set(X509_getm_notAfter(draft), Self.noExpiry) != nil,
                subjectKey.use({ X509_set_pubkey(draft, $0) }) == 1,
                extensions.allSatisfy({ $0.object?.use { X509_add_ext(draft, $0, -1) } == 1 })
            else { return false }
            let hasIssuer =
                issuer?.object.use { X509_set_issuer_name(draft, X509_get_subject_name($0)) }
                ?? X509_set_issuer_name(draft, subject)
            return hasIssuer == 1 && key.object.use { X509_sign(draft, $0, EVP_sha256()) } > 0
        }
        return isSigned ? draft.encode(with: i2d_X509).flatMap(Certificate.init(der:)) : nil
    }

    /// Returns a DER-encoded CSR (RFC 2986) for `key`.
    func request(key: P256Key) -> [UInt8]? {
        let objects = extensions.compactMap(\.object)
        guard objects.count == extensions.count,
            let draft = OpenSSLObject(X509_REQ_new(), free: X509_REQ_free),
            let list = OpenSSLObject(OPENSSL_sk_new_null(), free: OPENSSL_sk_free)
        else { return nil }
        // The list does not own its elements.
        defer { withExtendedLifetime(objects) {} }
        let isListed = list.use { list in
            objects.allSatisfy { $0.use { OPENSSL_sk_push(list, UnsafeRawPointer($0)) } > 0 }
        }
        let isSigned = draft.use { draft in
            guard isListed, X509_REQ_set_version(draft, Int(X509_REQ_VERSION_1)) == 1,
                addSubject(to: X509_REQ_get_subject_name(draft)),
                list.use({ X509_REQ_add_extensions(draft, $0) }) == 1,
                key.object.use({ X509_REQ_set_pubkey(draft, $0) }) == 1
            else { return false }
            return key.object.use { X509_REQ_sign(draft, $0, EVP_sha256()) } > 0
        }
        return isSigned ? draft.encode(with: i2d_X509_REQ) : nil
    }

    private func addSubject(to name: OpaquePointer?) -> Bool {
        (organizations.map { (NID_organizationName, $0) } + [(NID_commonName, commonName)])
            .allSatisfy { field, value in
                let text = Array(value.utf8)
                return X509_NAME_add_entry_by_NID(
                    name, field, V_ASN1_UTF8STRING, text, Int32(clamping: text.count), -1, 0) == 1
            }
    }

    /// Whether a DER-encoded CSR has exactly this subject.
    func isSubject(of request: [UInt8]) -> Bool {
        guard
            let parsed = OpenSSLObject.decode(
                request, free: X509_REQ_free, with: { d2i_X509_REQ(nil, $0, $1) }),
            let expected = OpenSSLObject(X509_NAME_new(), free: X509_NAME_free),
            expected.use({ addSubject(to: $0) }),
            let bytes = expected.encode(with: i2d_X509_NAME)
        else { return false }
        return parsed.encode { i2d_X509_NAME(X509_REQ_get_subject_name($0), $1) } == bytes
    }
}

/// An X.509 extension (RFC 5280 section 4.2.1).
///
/// Values are written as DER. In OpenSSL's text syntax, a comma in a name would add another name.
struct CertificateExtension {
    private let id: Int32
    private var isCritical: Bool = false
    private let value: [UInt8]

    /// Basic constraints of a CA that cannot certify other CAs.
    static let authority = Self(
        id: NID_basic_constraints, isCritical: true, value: [0x30, 6, 1, 1, 0xFF, 2, 1, 0])
    static let endEntity = Self(id: NID_basic_constraints, isCritical: true, value: [0x30, 0])
    /// The key usages keyCertSign and cRLSign.
    static let signsCertificates = Self(id: NID_key_usage, isCritical: true, value: [3, 2, 1, 6])
    static let digitalSignature = Self(id: NID_key_usage, isCritical: true, value: [3, 2, 7, 0x80])

    /// The extended key usage clientAuth, preceded by serverAuth for a server.
    static func tls(isServer: Bool) -> Self {
        let purposes: [UInt8] = isServer ? [1, 2] : [2]
        let list = purposes.flatMap { element(6, [0x2B, 6, 1, 5, 5, 7, 3, $0]) }
        return Self(id: NID_ext_key_usage, value: element(0x30, list))
    }

    static func alternativeNames(_ names: [AlternativeName]) -> Self {
        let list = names.flatMap { name in
            switch name {
            case .dns(let text): element(0x82, Array(text.utf8))
            case .address(let bytes): element(0x87, bytes)
            }
        }
        return Self(id: NID_subject_alt_name, value: element(0x30, list))
    }

    static func subjectKeyID(_ id: [UInt8]) -> Self {
        Self(id: NID_subject_key_identifier, value: element(4, id))
    }

    static func authorityKeyID(_ id: [UInt8]) -> Self {
        Self(id: NID_authority_key_identifier, value: element(0x30, element(0x80, id)))
    }

    /// Encodes a tag, a length and the content (X.690 section 8.1).
    private static func element(_ tag: UInt8, _ content: [UInt8]) -> [UInt8] {
        let digits = withUnsafeBytes(of: content.count.bigEndian) { Array($0.drop { $0 == 0 }) }
        let length: [UInt8] =
            content.count < 128
            ? [UInt8(clamping: content.count)] : [0x80 | UInt8(clamping: digits.count)] + digits
        return [tag] + length + content
    }

    fileprivate var object: OpenSSLObject? {
        guard let string = ASN1_OCTET_STRING_new() else { return nil }
        defer { ASN1_OCTET_STRING_free(string) }
        guard ASN1_OCTET_STRING_set(string, value, Int32(clamping: value.count)) == 1 else {
            return nil
        }
        return OpenSSLObject(
            X509_EXTENSION_create_by_NID(nil, id, isCritical ? 1 : 0, string),
            free: X509_EXTENSION_free)
    }
}
