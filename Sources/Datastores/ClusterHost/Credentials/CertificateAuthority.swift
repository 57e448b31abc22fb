import COpenSSL
import ClusterModel
import MeshBase
import NetAddress

/// The datastore's CA. Any holder of its key can admit machines.
///
/// Certificates are valid from 1970 to 9999, so that nothing depends on a machine's clock. A
/// machine loses access through revocation from the mesh, not through expiry.
package struct CertificateAuthority {
    private let certificate: Certificate
    private let key: P256Key

    /// Generates a new CA.
    package init(name: String) throws(HostFailure) {
        let action = "creating the CA"
        key = try required(P256Key.generate(), action)
        let template = CertificateTemplate(
            commonName: name,
            extensions: [
                .authority, .signsCertificates, .subjectKeyID(try required(key.id, action)),
            ])
        certificate = try required(
            template.certificate(for: key.object, issuer: nil, key: key), action)
    }

    /// Loads a CA from a certificate and its matching 32-byte key.
    package init(certificate der: [UInt8], key raw: [UInt8]) throws(HostFailure) {
        certificate = try required(Certificate(der: der), "reading the CA certificate")
        key = try required(P256Key(raw: raw), "reading the CA key")
        guard certificate.isFor(key) else {
            throw HostFailure("the CA key does not match the CA certificate")
        }
    }

    /// The CA certificate.
    package var der: [UInt8] { certificate.der }

    /// Secret: the 32-byte key, for a sealed grant or a file with mode 0600.
    package var rawKey: [UInt8] {
        get throws(HostFailure) { try required(key.raw, "encoding the CA key") }
    }

    /// Issues a certificate for `identity` with the key in a CSR. The names come from the machine's
    /// mesh identity, never from the CSR.
    package func issue(
        for identity: HostIdentity, request: SigningRequest, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8] {
        let action = "signing a certificate"
        let template = CertificateTemplate(
            commonName: identity.commonName,
            extensions: [
                .endEntity, .digitalSignature, .tls(isServer: role == .server),
                .alternativeNames(identity.alternativeNames),
                .authorityKeyID(try required(key.id, action)),
            ])
        return try required(
            template.certificate(for: request.publicKey, issuer: certificate, key: key), action
        ).der
    }
}

/// A CSR with a valid P-256 self-signature, which proves possession of the key.
package struct SigningRequest {
    fileprivate let publicKey: OpenSSLObject

    /// Parses untrusted bytes from a peer. Returns `nil` if they are not a valid CSR.
    package init?(der: [UInt8]) {
        let request = OpenSSLObject.decode(der, free: X509_REQ_free) { d2i_X509_REQ(nil, $0, $1) }
        guard let request,
            let key = OpenSSLObject(request.use { X509_REQ_get_pubkey($0) }, free: EVP_PKEY_free),
            P256Key.isSupported(key),
            request.use({ request in key.use { X509_REQ_verify(request, $0) } }) == 1
        else { return nil }
        publicKey = key
    }
}

/// This machine's datastore key. It is generated once and never leaves the machine.
package struct HostKey {
    private let key: P256Key
    private static let label: String = "PRIVATE KEY"

    package init() throws(HostFailure) {
        key = try required(P256Key.generate(), "creating the datastore key")
    }

    package init(pem: String) throws(HostFailure) {
        key = try required(
            PEM.decode(pem, label: HostKey.label).first.flatMap(P256Key.init(der:)),
            "reading the datastore key")
    }

    /// Secret: store it only in a file with mode 0600.
    package var pem: String {
        get throws(HostFailure) {
            PEM.encode(try required(key.der, "encoding the datastore key"), label: HostKey.label)
        }
    }

    /// Returns a DER-encoded CSR for the machine's mesh addresses.
    package func request(for identity: HostIdentity) throws(HostFailure) -> [UInt8] {
        let template = CertificateTemplate(
            commonName: identity.commonName,
            extensions: [.alternativeNames(identity.alternativeNames)])
        return try required(template.request(key: key), "creating a certificate request")
    }

    /// Checks that `certificate` is for this key and `identity`, and that `authority` signed it.
    package func check(
        certificate der: [UInt8], authority: [UInt8], identity: HostIdentity
    ) throws(HostFailure) {
        let certificate = try required(Certificate(der: der), "reading the issued certificate")
        let issuer = try required(Certificate(der: authority), "reading the CA certificate")
        guard certificate.isSigned(by: issuer) else {
            throw HostFailure("the issued certificate is not signed by the cluster CA")
        }
        guard certificate.isFor(key) else {
            throw HostFailure("the issued certificate is for a different key")
        }
        guard identity.alternativeNames.allSatisfy(certificate.includes) else {
            throw HostFailure("the issued certificate does not include this machine's addresses")
        }
    }
}

extension HostIdentity {
    /// X.520 limits a common name to 64 characters, but a member name may have 70.
    fileprivate var commonName: String { String(name.suffix(64)) }

    /// The mesh addresses and the DNS name. Loopback is included because a datastore checks a
    /// peer's source address against its certificate, and members on one machine connect over
    /// loopback.
    fileprivate var alternativeNames: [AlternativeName] {
        [.address(ipv4.bytes), .address(ipv6.bytes), .dns(dnsName), .address([127, 0, 0, 1])]
    }
}
