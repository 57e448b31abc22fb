import MeshBase

/// An identity for which a server issues client certificates. Its names start with `mesh:`, so it has
/// no rights until RBAC grants them.
package enum KubernetesUser: Codable, Hashable, Sendable {
    /// Watches Services, and writes their status, their companions and Events.
    case serviceWatcher
    case machine(NodeID, hostname: String, groups: [String])

    /// Any member can choose its hostname, so the name also has a part of its ID.
    package var name: String {
        switch self {
        case .serviceWatcher: "mesh:service-watcher"
        case .machine(let id, let hostname, _): "mesh:\(hostname):\(id.description.prefix(16))"
        }
    }

    var isValid: Bool {
        guard case .machine(_, let hostname, let groups) = self else { return true }
        return (groups + [hostname]).allSatisfy(isSafeName)
    }

    var template: CertificateTemplate {
        let groups: [String] = if case .machine(_, _, let groups) = self { groups } else { [] }
        return CertificateTemplate(
            commonName: name, extensions: [.digitalSignature],
            organizations: groups.map { "mesh:\($0)" })
    }

    /// Returns a new secret key in PEM, and its CSR in DER.
    package func makeRequest() throws(HostFailure) -> (key: String, request: [UInt8]) {
        guard let key = P256Key.generate(), let der = key.der,
            let request = template.request(key: key)
        else {
            throw HostFailure("cannot create a certificate request")
        }
        return (PEM.encode(der, label: "PRIVATE KEY"), request)
    }
}

/// A client certificate for the Kubernetes API, and the API's CA, in PEM.
package struct KubernetesCertificate: Codable, Hashable, Sendable {
    package let certificate: String
    package let authority: String

    package static let lifetimeSeconds: Int = 3_600
}
