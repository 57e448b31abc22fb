import Membership
import MeshBase
import PathDiscovery

/// Verifies membership in the token's mesh.
extension NetworkToken {
    /// Returns a verifier for encoded certificates. It returns `nil` for one that does not chain to
    /// the admin key or is revoked.
    func certificateVerifier(
        _ revoked: RevocationList = RevocationList()
    ) -> @Sendable ([UInt8]) -> MembershipCertificate? {
        let (meshID, root) = (meshID, root)
        return { bytes in
            guard let certificate = try? MembershipCertificate(decoding: bytes),
                (try? certificate.verify(meshID: meshID, root: root, revocations: revoked)) != nil
            else { return nil }
            return certificate
        }
    }

    /// Returns the same verifier in the form that first contact uses.
    func credentialVerifier(
        _ revoked: RevocationList = RevocationList()
    ) -> @Sendable ([UInt8]) -> PeerCredential? {
        let verify = certificateVerifier(revoked)
        return { verify($0).map(PeerCredential.init) }
    }
}

extension PeerCredential {
    init(_ certificate: MembershipCertificate) {
        self.init(node: certificate.nodeID, staticKey: certificate.staticKey)
    }
}
