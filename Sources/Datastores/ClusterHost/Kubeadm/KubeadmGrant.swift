import ClusterModel
import MeshBase
import NetAddress

/// What a machine needs for `kubeadm join`: the secret part of a ``DatastoreGrant``.
///
/// Layout: the token, the certificate key (empty for a worker), the pod subnet as text and the CA
/// certificate, each after two bytes of length. Later releases may append fields.
package struct KubeadmGrant: Hashable, Sendable {
    /// Secret. Kubernetes deletes it after ``lifetime``.
    package var token: K3sBootstrapToken
    /// Secret, and only for a server: decrypts the CA keys in the Secret `kubeadm-certs`.
    package var certificateKey: String?
    package var podSubnet: IPPrefix
    /// The content of `ca.crt`, whose hash the mesh has certified.
    package var authority: [UInt8]

    /// Long enough for one attempt to join. The next attempt gets a new grant.
    static let lifetime: String = "15m"

    package init(
        token: K3sBootstrapToken, certificateKey: String?, podSubnet: IPPrefix, authority: [UInt8]
    ) {
        self.token = token
        self.certificateKey = certificateKey
        self.podSubnet = podSubnet
        self.authority = authority
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(capacity: DatastoreGrant.secretLimit)
        for text in [token.text, certificateKey ?? "", "\(podSubnet)"] {
            writer.write(long: Array(text.utf8))
        }
        writer.write(long: authority)
        return writer.bytes
    }

    /// Returns `nil` if the bytes are malformed, or if they do not fit `role`.
    package init?(decoding bytes: [UInt8], role: DatastoreRole) {
        var reader = ByteReader(bytes)
        let fields = (0..<4).compactMap { _ in
            try? reader.readLongBytes(limit: DatastoreGrant.secretLimit)
        }
        let texts = fields.map { String(decoding: $0, as: UTF8.self) }
        guard fields.count == 4, let token = K3sBootstrapToken(texts[0]),
            [UInt8](hex: texts[1])?.count == (role == .server ? 32 : 0),
            let podSubnet = IPPrefix(texts[2]), podSubnet.address.isIPv4
        else { return nil }
        self.init(
            token: token, certificateKey: role == .server ? texts[1] : nil, podSubnet: podSubnet,
            authority: fields[3])
    }
}
