import Cryptography
import MeshBase

/// K3s' server CA file. It holds one certificate that K3s generated, or several after `k3s
/// certificate rotate-ca` or with a custom CA chain. The first one is the signing CA.
struct K3sServerCA {
    private let file: [UInt8]
    private let certificates: [Certificate]

    /// A rotated CA comes with its root, the cross-signed root and the previous root.
    private static let limit = 16

    init(_ file: [UInt8]) {
        self.file = file
        let text = String(decoding: file, as: UTF8.self)
        certificates = PEM.decode(text, label: "CERTIFICATE").prefix(K3sServerCA.limit)
            .compactMap(Certificate.init(der:))
    }

    /// The CA hash in K3s' tokens: the hash of the file if it has one certificate, and otherwise
    /// the hash of the first certificate's root (K3s' pkg/clientaccess/token.go, `hashCA`).
    var tokenHash: Bytes32 {
        // Current releases use only the first kind of chain, and earlier ones any.
        let root = root(among: \.maySignCertificates) ?? root(among: \.isCA)
        return sha256(root?.der ?? file)
    }

    /// Whether a K3s with ``K3sVersion/requiresCertificateSigning`` would reject this CA. It trusts a
    /// single certificate whatever its key usage.
    var lacksCertificateSigning: Bool {
        guard certificates.count > 1, let first = certificates.first else { return false }
        return !first.maySignCertificates
            || root(among: \.isCA) != nil && root(among: \.maySignCertificates) == nil
    }

    /// Returns the certified hash if this is the certified CA or was rotated from it, and otherwise
    /// K3s' token hash. A rotated CA chains to the certified CA, or to a CA that this server has
    /// used since.
    func hash(_ record: HostRecord?) -> Bytes32 {
        let own = tokenHash
        guard let record else { return own }
        let certified = record.cluster.caHash
        if [own, sha256(file)].contains(certified) { return certified }
        let former = [certified, record.renewed].compactMap { $0 }
        let isRenewed = ancestors.contains { certificate in
            let der = certificate.der
            // A CA that K3s generated is hashed as a PEM file with only that certificate.
            return former.contains(sha256(der))
                || former.contains(sha256(Array(certificatePEM(der).utf8)))
        }
        return isRenewed ? certified : own
    }

    /// - Throws: unless this is the certified CA or was rotated from it.
    func check(_ record: HostRecord) throws(HostFailure) {
        guard hash(record) == record.cluster.caHash else {
            throw HostFailure("the CA on this machine does not match the certified CA")
        }
    }

    /// Returns the CA hash for tokens of the record's cluster when its servers present this CA. A
    /// single certificate has only one hash.
    func tokenHash(_ record: HostRecord) -> Bytes32 {
        let certified = record.cluster.caHash
        return certificates.count > 1 && hash(record) == certified ? tokenHash : certified
    }

    /// The first certificate and every certificate that it chains to.
    private var ancestors: [Certificate] {
        var found = Array(certificates.prefix(1))
        var next = 0
        while next < found.count {
            let child = found[next]
            next += 1
            found += certificates.filter { !found.contains($0) && $0.isIssuer(of: child) }
        }
        return found
    }

    /// Returns the first certificate's root, through the other certificates that qualify.
    private func root(among qualifies: (Certificate) -> Bool) -> Certificate? {
        var visited: Set<Certificate> = []
        let pool = certificates.dropFirst().filter(qualifies)
        return certificates.first.flatMap { root(of: $0, in: pool, visited: &visited) }
    }

    /// Self-signed issuers come first, as in Go's `Certificate.Verify`.
    private func root(
        of child: Certificate, in pool: [Certificate], visited: inout Set<Certificate>
    ) -> Certificate? {
        guard visited.insert(child).inserted else { return nil }
        let issuers = pool.filter { $0.isIssuer(of: child) }
        if let root = issuers.first(where: { $0.isRoot }) { return root }
        for issuer in issuers {
            if let root = root(of: issuer, in: pool, visited: &visited) { return root }
        }
        return nil
    }
}

extension Certificate {
    /// Uses the same test as K3s to distinguish roots from intermediates.
    fileprivate var isRoot: Bool { authorityKeyID == nil || authorityKeyID == subjectKeyID }

    fileprivate func isIssuer(of child: Certificate) -> Bool { isCA && child.isSigned(by: self) }
}
