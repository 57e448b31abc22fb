import ClusterHost
import ClusterModel
import Foundation
import NetAddress
import Prerequisites
import Testing

@Suite("Datastore certificates", .needs("openssl")) struct CertificateTests {
    private let scratch = ScratchDirectory()

    /// The machine that ``ReleasedCredentials`` are for.
    private func identity(dnsName: String = "n1.lab.internal") throws -> HostIdentity {
        HostIdentity(
            name: "n1-850309", node: testNode(1), ipv4: try #require(IPAddress("10.52.147.250")),
            ipv6: try #require(IPAddress("fd24:d70d:ba67:fc59:e074:6580:cdbb:bc7e")),
            dnsName: dnsName)
    }

    private func openssl(_ script: String, on der: [UInt8] = []) -> String {
        write("\(scratch.path)/in.crt", certificatePEM(der))
        let result = run(["/bin/sh", "-ec", "cd \(scratch.path); \(script)"])
        #expect(result.status == 0, "\(result.output)")
        return result.output
    }

    /// Every ASN.1 element with its type and value, except the serial number and the signature.
    private func elements(_ der: [UInt8]) -> [Substring] {
        openssl("openssl asn1parse -in in.crt | sed 5d | cut -d : -f 3-", on: der)
            .split(separator: "\n")
    }

    private func issue(
        _ authority: CertificateAuthority, _ key: HostKey, _ identity: HostIdentity,
        role: DatastoreRole = .server
    ) throws -> [UInt8] {
        let request = try #require(SigningRequest(der: try key.request(for: identity)))
        return try authority.issue(for: identity, request: request, role: role)
    }

    @Test("Released credentials are read, and new ones have the same content and file formats")
    func releasedCredentialFormats() throws {
        let rawKey = Array(try #require(Data(base64Encoded: ReleasedCredentials.caKey)))
        let ca = try certificateDER(ReleasedCredentials.caCertificate)
        let old = try certificateDER(ReleasedCredentials.certificate)
        let authority = try CertificateAuthority(certificate: ca, key: rawKey)
        let key = try HostKey(pem: ReleasedCredentials.key)
        try key.check(certificate: old, authority: ca, identity: identity())
        #expect(try authority.rawKey == rawKey)
        #expect(try key.pem == ReleasedCredentials.key)
        #expect(certificatePEM(ca) == ReleasedCredentials.caCertificate + "\n")

        #expect(elements(try issue(authority, key, identity())) == elements(old))
        let new = try CertificateAuthority(
            name: "edgevpn-b549ed06645a196e0b2e6815a2797165 cluster g1")
        let isKeyID = { (element: Substring) in element.contains("[HEX DUMP]:0414") }
        #expect(elements(new.der).filter { !isKeyID($0) } == elements(ca).filter { !isKeyID($0) })
    }

    @Test("OpenSSL accepts an agent's certificate only for a client, and a name stays one name")
    func purposes() throws {
        let created = try CertificateAuthority(name: "test")
        let authority = try CertificateAuthority(certificate: created.der, key: created.rawKey)
        write("\(scratch.path)/ca.crt", certificatePEM(authority.der))
        let long = try identity(dnsName: String(repeating: "a.", count: 120) + "b,IP:10.9.9.9")
        let agent = try issue(authority, HostKey(), long, role: .agent)
        let verify = "openssl verify -x509_strict -CAfile ca.crt"
        let output = openssl(
            """
            \(verify) -purpose sslclient -verify_ip 10.52.147.250 in.crt
            \(verify) -purpose sslserver in.crt 2>&1 || echo no server
            \(verify) -verify_ip 10.9.9.9 in.crt 2>&1 || echo no other address
            """, on: agent)
        #expect(output.contains("no server") && output.contains("no other address"), "\(output)")
    }

    @Test("A certificate from another CA, for another key or for another name is rejected")
    func mismatches() throws {
        let (authority, other) = (
            try CertificateAuthority(name: "test"), try CertificateAuthority(name: "test")
        )
        let (key, own) = (try HostKey(), try identity())
        for certificate in [
            try issue(other, key, own), try issue(authority, HostKey(), own),
            try issue(authority, key, identity(dnsName: "*.lab.internal")), [],
        ] {
            #expect(throws: HostFailure.self) {
                try key.check(certificate: certificate, authority: authority.der, identity: own)
            }
        }
        for raw in [try other.rawKey, [], [UInt8](repeating: 0, count: 32)] {
            #expect(throws: HostFailure.self) {
                try CertificateAuthority(certificate: authority.der, key: raw)
            }
        }
    }

    @Test("A CSR is rejected if it is damaged or its key is not on the named curve P-256")
    func requests() throws {
        let valid = try HostKey().request(for: identity())
        #expect(SigningRequest(der: valid + [0]) == nil)
        for index in valid.indices {
            var changed = valid
            changed[index] ^= 0x10
            #expect(SigningRequest(der: changed) == nil, "byte \(index)")
            #expect(SigningRequest(der: Array(valid[..<index])) == nil)
        }
        for (curve, isValid) in [
            ("P-256", true), ("P-384", false), ("P-256 -pkeyopt ec_param_enc:explicit", false),
        ] {
            _ = openssl(
                "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:\(curve) -nodes "
                    + "-keyout key -subj /CN=a -outform DER -out csr")
            let der = Array(try Data(contentsOf: URL(filePath: "\(scratch.path)/csr")))
            #expect((SigningRequest(der: der) != nil) == isValid, "\(curve)")
        }
    }
}
