import ClusterPlan
import FoundationEssentials
import MeshBase
import NetAddress

extension K3sControl {
    /// Requests the cluster's settings from a server, as K3s itself does before it joins (K3s v1.34,
    /// pkg/server/handlers/router.go).
    ///
    /// - Parameters:
    ///   - secret: an agent's bootstrap token, or the password that all agents share.
    ///   - authority: the verified CA certificate that the server must present.
    ///   - file: holds the secret during the request.
    package func clusterConfig(
        of server: IPAddress, secret: String, authority: [UInt8], file: String
    ) -> K3sClusterConfig? {
        let user =
            K3sBootstrapToken(secret).map { ["token: \($0.text)"] }
            ?? ["username: node", "password: \(K3sPlan.quoted(secret))"]
        let result = get(
            "/v1-k3s/config", from: server,
            trusting: "certificate-authority-data: \(authority.base64)",
            user: user, file: file)
        guard let result, result.succeeded,
            let reply = try? JSONDecoder().decode(Reply.self, from: Data(result.output.utf8)),
            reply.domain.allSatisfy({
                $0.isASCII && ($0.isLetter || $0.isNumber || ".-".contains($0))
            })
        else { return nil }
        return K3sClusterConfig(
            podNetworks: reply.pods.compactMap(\.prefix),
            serviceNetworks: reply.services.compactMap(\.prefix), domain: reply.domain,
            supervisorMetrics: reply.supervisorMetrics)
    }
}

/// Part of `CriticalControlArgs` in K3s' pkg/daemons/config/types.go.
private struct Reply: Decodable {
    let pods: [Network]
    let services: [Network]
    let domain: String
    let supervisorMetrics: Bool?

    enum CodingKeys: String, CodingKey {
        case pods = "ClusterIPRanges"
        case services = "ServiceIPRanges"
        case domain = "ClusterDomain"
        case supervisorMetrics = "SupervisorMetrics"
    }
}

/// Go's `net.IPNet`.
private struct Network: Decodable {
    let address: String
    /// Base64.
    let mask: String

    enum CodingKeys: String, CodingKey {
        case address = "IP"
        case mask = "Mask"
    }

    var prefix: IPPrefix? {
        guard let first = IPAddress(address), let bytes = [UInt8](base64: mask) else { return nil }
        return IPPrefix(first, length: bytes.map(\.nonzeroBitCount).reduce(0, +))
    }
}
