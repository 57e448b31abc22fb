import Cryptography
import MeshBase
import SwiftASN1
import X509

/// The authority of K3s' servers as its file holds it: one certificate that K3s made, or several after
/// `k3s certificate rotate-ca` and where an operator brought a chain. The first one signs.
struct K3sAuthority {
    private let file: [UInt8]
    private let certificates: [Certificate]

    /// A renewed authority comes with its root, the cross-signed root and the one before.
    private static let limit = 16

    init(_ file: [UInt8]) {
        self.file = file
        let text = String(decoding: file, as: UTF8.self)
        let documents = (try? PEMDocument.parseMultiple(pemString: text)) ?? []
        certificates = documents.prefix(K3sAuthority.limit).compactMap {
            try? Certificate(pemDocument: $0)
        }
    }

    /// What K3s writes into its tokens: the hash of the file for one certificate, and that of the root
    /// which the first one leads to for several (K3s' pkg/clientaccess/token.go, `hashCA`).
    var tokenHash: Bytes32 {
        var visited: Set<Certificate> = []
        guard certificates.count > 1, let root = root(of: certificates[0], visited: &visited),
            let der = try? root.derBytes
        else { return sha256(file) }
        return sha256(der)
    }

    /// The certified hash where this is the certified authority or was renewed from it, else K3s' own.
    /// Renewed means that the key of the certified one, or of one that this server had since, has signed
    /// it, directly or in steps.
    func hash(_ record: HostRecord?) -> Bytes32 {
        let own = tokenHash
        guard let record else { return own }
        let certified = record.cluster.caHash
        if [own, sha256(file)].contains(certified) { return certified }
        let former = [certified, record.renewed].compactMap { $0 }
        let isRenewed = ancestors.contains { certificate in
            guard let der = try? certificate.derBytes else { return false }
            // K3s' own is hashed as the file that held it alone.
            return former.contains(sha256(der))
                || former.contains(sha256(Array(certificatePEM(der).utf8)))
        }
        return isRenewed ? certified : own
    }

    /// What tokens of the record's cluster begin with where its servers show this authority. A single
    /// certificate has one hash only.
    func tokenHash(_ record: HostRecord) -> Bytes32 {
        let certified = record.cluster.caHash
        return certificates.count > 1 && hash(record) == certified ? tokenHash : certified
    }

    /// Everything that the first certificate leads to, itself included.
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

    /// Self-signed issuers come first, as in Go's `Certificate.Verify`.
    private func root(of child: Certificate, visited: inout Set<Certificate>) -> Certificate? {
        guard visited.insert(child).inserted else { return nil }
        let issuers = certificates.dropFirst().filter { $0.isIssuer(of: child) }
        if let root = issuers.first(where: { $0.isRoot }) { return root }
        for issuer in issuers {
            if let root = root(of: issuer, visited: &visited) { return root }
        }
        return nil
    }
}

extension Certificate {
    /// As K3s tells roots from intermediate certificates.
    fileprivate var isRoot: Bool {
        guard let authority = try? extensions.authorityKeyIdentifier?.keyIdentifier else {
            return true
        }
        return authority == (try? extensions.subjectKeyIdentifier?.keyIdentifier)
    }

    fileprivate func isIssuer(of child: Certificate) -> Bool {
        guard case .isCertificateAuthority? = try? extensions.basicConstraints else { return false }
        return subject == child.issuer && publicKey.isValidSignature(child.signature, for: child)
    }
}
