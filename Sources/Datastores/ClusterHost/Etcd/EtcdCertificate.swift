import ClusterModel
import Cryptography
import MeshBase
import NetAddress

/// Reissues this server's etcd certificate if it lacks the machine's current DNS name.
///
/// etcd reads the file for each new connection, so it needs no restart. The key and the common name
/// stay the same. An agent's certificate only authenticates a client, so its names do not matter.
///
/// - Parameter directory: `state-dir/cluster`.
/// - Returns: whether the certificate was replaced.
package func updateEtcdCertificate(
    in directory: String, node: NodeID, ipv6: IPAddress, dnsName: String
) throws(HostFailure) -> Bool {
    guard let record = try? HostRecord(serverIn: directory), record.node == node
    else { return false }
    let paths = HostPaths(directory: directory)
    let current = try certificateDER(try readText(paths.certificate))
    guard try !isCertificate(current, validFor: dnsName) else { return false }
    var identity = record.identity
    identity.ipv6 = ipv6
    identity.dnsName = dnsName
    let key = try HostKey(pem: try readText(paths.key))
    let certificate = try CertificateAuthority(paths).issue(for: identity, ownKey: key)
    try writeFile(paths.certificate, Array(certificatePEM(certificate).utf8))
    return true
}

extension CertificateAuthority {
    /// Loads the CA of a server.
    init(_ paths: HostPaths) throws(HostFailure) {
        var key = try readFile(paths.caKey)
        defer { zeroize(&key) }
        try self.init(
            certificate: try certificateDER(try readText(paths.caCertificate)), key: key)
    }

    /// Signs a server certificate for this machine itself.
    func issue(for identity: HostIdentity, ownKey key: HostKey) throws(HostFailure) -> [UInt8] {
        guard let request = SigningRequest(der: try key.request(for: identity)) else {
            throw HostFailure("this machine's own certificate request is not valid")
        }
        return try issue(for: identity, request: request, role: .server)
    }
}
