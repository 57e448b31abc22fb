import ClusterModel
import FoundationEssentials
import MeshBase
import NetAddress

/// The endpoints of a K3s server that a machine uses before it has a certificate (K3s v1.34,
/// pkg/server/handlers/router.go).
struct K3sSupervisor {
    let address: IPAddress
    /// A descriptor that aborts a request when it becomes readable.
    let interrupt: Int32

    /// Returns the CA certificates that the server publishes, unverified.
    func authority() -> [UInt8]? {
        get("/cacerts", TLSCredentials(), authorization: nil).flatMap {
            $0.isSuccess ? $0.body : nil
        }
    }

    /// - Parameters:
    ///   - secret: an agent's bootstrap token, or the password that all agents share.
    ///   - authority: the verified CA certificate that the server must present.
    func get(_ path: String, secret: String, authority: [UInt8]) -> HTTPSClient.Response? {
        get(
            path, TLSCredentials(authority: String(decoding: authority, as: UTF8.self)),
            authorization: K3sBootstrapToken(secret).map { "Bearer \($0.text)" }
                ?? "Basic \(Array("node:\(secret)".utf8).base64)")
    }

    /// Whether the server confirms that a join with this secret is authorized. The route needs the
    /// same role as the one that a join uses, but returns no keys.
    func accepts(serverSecret: String, authority: [UInt8]) -> Bool {
        let response = get(
            "/v1-k3s/encrypt/status",
            TLSCredentials(authority: String(decoding: authority, as: UTF8.self)),
            authorization: "Basic \(Array("server:\(serverSecret)".utf8).base64)")
        return response.map { ![401, 403].contains($0.status) } ?? false
    }

    private func get(_ path: String, _ credentials: TLSCredentials, authorization: String?)
        -> HTTPSClient.Response?
    {
        let server = HTTPSServer(
            address: SocketAddress(ip: address, port: UInt16(K3sPlan.apiPort)),
            credentials: credentials,
            authorization: authorization)
        return try? HTTPSClient(server: server, interrupt: interrupt)
            .send(HTTPSClient.Request(path: path), limit: .seconds(5))
    }

    /// Requests the cluster's settings, as K3s itself does before it joins.
    func clusterConfig(secret: String, authority: [UInt8]) -> K3sClusterConfig? {
        guard let response = get("/v1-k3s/config", secret: secret, authority: authority),
            response.isSuccess,
            let reply = try? JSONDecoder().decode(Reply.self, from: Data(response.body)),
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
