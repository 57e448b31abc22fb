import ClusterPlan
import Crypto
import FoundationEssentials
import MeshBase
import NetAddress
import SwiftASN1
import X509

/// The datastore's CA. Any holder of its key can admit machines.
///
/// Certificates are valid from 1970 to 9999, so that nothing depends on a machine's clock. A
/// machine loses access through revocation from the mesh, not through expiry.
struct CertificateAuthority {
    let certificate: Certificate
    private let key: P256.Signing.PrivateKey

    /// Generates a new CA.
    init(name: String) throws(HostFailure) {
        key = P256.Signing.PrivateKey()
        let issuer = Certificate.PrivateKey(key)
        certificate = try wrapped("creating the CA") {
            let subject = try DistinguishedName { CommonName(name) }
            return try Certificate(
                version: .v3, serialNumber: Certificate.SerialNumber(),
                publicKey: issuer.publicKey, notValidBefore: Validity.start,
                notValidAfter: Validity.end, issuer: subject, subject: subject,
                signatureAlgorithm: .ecdsaWithSHA256,
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.isCertificateAuthority(maxPathLength: 0))
                    Critical(KeyUsage(keyCertSign: true, cRLSign: true))
                    SubjectKeyIdentifier(hash: issuer.publicKey)
                },
                issuerPrivateKey: issuer)
        }
    }

    /// Loads a CA from a certificate and its matching 32-byte key.
    init(certificate der: [UInt8], key raw: [UInt8]) throws(HostFailure) {
        let parsed = try wrapped("reading the CA") {
            (try Certificate(derEncoded: der), try P256.Signing.PrivateKey(rawRepresentation: raw))
        }
        guard parsed.0.publicKey == Certificate.PublicKey(parsed.1.publicKey) else {
            throw HostFailure("the CA key does not match the CA certificate")
        }
        (certificate, key) = parsed
    }

    /// Secret: the 32-byte key, for a sealed grant or a file with mode 0600.
    var rawKey: [UInt8] { Array(key.rawRepresentation) }

    /// Issues a certificate for `identity` with the key in a CSR. The names come from the machine's
    /// mesh identity, never from the CSR.
    func issue(
        for identity: HostIdentity, request: SigningRequest, role: DatastoreRole
    ) throws(HostFailure) -> [UInt8] {
        let issuer = Certificate.PrivateKey(key)
        return try wrapped("signing a certificate") {
            let usage: [ExtendedKeyUsage.Usage] =
                role == .server ? [.serverAuth, .clientAuth] : [.clientAuth]
            let certificate = try Certificate(
                version: .v3, serialNumber: Certificate.SerialNumber(),
                publicKey: request.publicKey, notValidBefore: Validity.start,
                notValidAfter: Validity.end, issuer: self.certificate.subject,
                subject: try DistinguishedName { CommonName(identity.commonName) },
                signatureAlgorithm: .ecdsaWithSHA256,
                extensions: try Certificate.Extensions {
                    Critical(BasicConstraints.notCertificateAuthority)
                    Critical(KeyUsage(digitalSignature: true))
                    try ExtendedKeyUsage(usage)
                    SubjectAlternativeNames(identity.alternativeNames)
                    AuthorityKeyIdentifier(
                        keyIdentifier: SubjectKeyIdentifier(hash: issuer.publicKey).keyIdentifier)
                },
                issuerPrivateKey: issuer)
            return try certificate.derBytes
        }
    }
}

/// A CSR with a valid P-256 self-signature, which proves possession of the key.
struct SigningRequest {
    fileprivate let publicKey: Certificate.PublicKey

    /// Parses untrusted bytes from a peer. Returns `nil` if they are not a valid CSR.
    init?(der: [UInt8]) {
        guard let request = try? CertificateSigningRequest(derEncoded: der),
            P256.Signing.PublicKey(request.publicKey) != nil,
            request.publicKey.isValidSignature(request.signature, for: request)
        else { return nil }
        publicKey = request.publicKey
    }
}

/// This machine's datastore key. It is generated once and never leaves the machine.
struct HostKey {
    private let key: P256.Signing.PrivateKey

    init() {
        key = P256.Signing.PrivateKey()
    }

    init(pem: String) throws(HostFailure) {
        key = try wrapped("reading the datastore key") {
            try P256.Signing.PrivateKey(pemRepresentation: pem)
        }
    }

    /// Secret: store it only in a file with mode 0600.
    var pem: String { key.pemRepresentation }

    /// Returns a DER-encoded CSR for the machine's mesh addresses.
    func request(for identity: HostIdentity) throws(HostFailure) -> [UInt8] {
        try wrapped("creating a certificate request") {
            let names = try Certificate.Extensions {
                SubjectAlternativeNames(identity.alternativeNames)
            }
            let request = try CertificateSigningRequest(
                version: .v1, subject: try DistinguishedName { CommonName(identity.commonName) },
                privateKey: Certificate.PrivateKey(key),
                attributes: try CertificateSigningRequest.Attributes([
                    .init(ExtensionRequest(extensions: names))
                ]),
                signatureAlgorithm: .ecdsaWithSHA256)
            var serializer = DER.Serializer()
            try serializer.serialize(request)
            return serializer.serializedBytes
        }
    }

    /// Checks that `certificate` is for this key and `identity`, and that `authority` signed it.
    func check(
        certificate der: [UInt8], authority: [UInt8], identity: HostIdentity
    ) throws(HostFailure) {
        let pair = try wrapped("reading the issued certificate") {
            (try Certificate(derEncoded: der), try Certificate(derEncoded: authority))
        }
        let names = try wrapped("reading the issued certificate's names") {
            try pair.0.extensions.subjectAlternativeNames
        }
        guard pair.1.publicKey.isValidSignature(pair.0.signature, for: pair.0) else {
            throw HostFailure("the issued certificate is not signed by the cluster CA")
        }
        guard pair.0.publicKey == Certificate.PublicKey(key.publicKey) else {
            throw HostFailure("the issued certificate is for a different key")
        }
        let expected = Set(identity.alternativeNames)
        guard let names, expected.isSubset(of: names) else {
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
    fileprivate var alternativeNames: [GeneralName] {
        [
            .ipAddress(ASN1OctetString(contentBytes: ipv4.bytes[...])),
            .ipAddress(ASN1OctetString(contentBytes: ipv6.bytes[...])),
            .dnsName(dnsName),
            .ipAddress(ASN1OctetString(contentBytes: [127, 0, 0, 1])),
        ]
    }
}

private enum Validity {
    static let start = Date(timeIntervalSince1970: 0)
    /// 9999-12-31T23:59:59Z, the value of "no expiry" (RFC 5280 section 4.1.2.5).
    static let end = Date(timeIntervalSince1970: 253_402_300_799)
}

extension Certificate {
    var derBytes: [UInt8] {
        get throws {
            var serializer = DER.Serializer()
            try serializer.serialize(self)
            return serializer.serializedBytes
        }
    }
}

/// Whether a DER certificate lists `dnsName` among its subject alternative names.
func isCertificate(_ der: [UInt8], validFor dnsName: String) throws(HostFailure) -> Bool {
    try wrapped("reading a certificate") {
        let names = try Certificate(derEncoded: der).extensions.subjectAlternativeNames
        return names?.contains(.dnsName(dnsName)) ?? false
    }
}

/// Encodes a DER certificate as PEM.
func certificatePEM(_ der: [UInt8]) -> String {
    PEMDocument(type: "CERTIFICATE", derBytes: der).pemString + "\n"
}

/// Decodes a PEM certificate to DER.
func certificateDER(_ pem: String) throws(HostFailure) -> [UInt8] {
    try wrapped("reading a certificate") { try PEMDocument(pemString: pem).derBytes }
}

/// Replaces library errors, which may quote their input at length, with a short message.
private func wrapped<Value>(
    _ doing: String, _ body: () throws -> Value
) throws(HostFailure) -> Value {
    do {
        return try body()
    } catch let failure as HostFailure {
        throw failure
    } catch {
        throw HostFailure("\(doing) failed: \(type(of: error))")
    }
}
