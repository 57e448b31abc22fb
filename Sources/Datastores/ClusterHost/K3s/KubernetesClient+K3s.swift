import JSONCoding
import ClusterModel
import LinuxIO
import NetAddress

/// Each agent has its own token, which is deleted with its Node. The token does not expire, because
/// the agent needs it at every start.
extension KubernetesClient {
    /// With this finalizer, K3s removes a Node from CoreDNS' hosts. It never completes if CoreDNS
    /// is disabled (seen with 1.21). The other finalizers, including the etcd member's, are kept.
    private static let hostsFinalizer: String = "wrangler.cattle.io/node"

    /// Creates a token that replaces the agent's earlier ones. Returns `nil` only if K3s' help
    /// shows that it cannot create tokens. If K3s fails to run, this throws, so that the shared
    /// token is not handed out.
    func makeAgentToken(for node: String, _ k3s: K3sSettings) throws(HostFailure)
        -> K3sBootstrapToken?
    {
        func createToken(_ options: [String]) -> CommandOutput {
            runProgram(
                k3s.program, ["token", "create"] + options, limit: 15_000, interrupt: interrupt)
        }
        let help = createToken(["--help"])
        guard help.hasEnded else { throw HostFailure("\(k3s.program): \(help.problem)") }
        guard help.output.contains("--ttl") else { return nil }
        try removeAgentTokens(of: node)
        let made = createToken([
            "--kubeconfig", kubeconfig, "--data-dir", k3s.dataDirectory, "--ttl", "0",
            "--description", K3sBootstrapToken.description(of: node),
        ])
        let line = made.output.split(whereSeparator: \.isNewline).last
        guard made.succeeded, let token = line.flatMap({ K3sBootstrapToken($0) }) else {
            throw HostFailure("token create: \(made.problem)")
        }
        return token
    }

    /// Whether a ready server rejects the token. A server that is starting rejects all tokens, so
    /// this first checks readiness with the kubelet's certificate.
    ///
    /// - Parameter authority: the CA file that verifies the server.
    package func isRefused(_ token: K3sBootstrapToken, by server: IPAddress, authority: String)
        -> Bool
    {
        var direct = self
        direct.address = server
        guard (try? direct.checkReadiness()) != nil, let authority = try? readFile(authority) else {
            return false
        }
        return K3sSupervisor(address: server, interrupt: interrupt)
            .get("/apis", secret: token.text, authority: authority)?.status == 401
    }

    /// Deletes a Node, its node password and its token. K3s then removes the etcd member. The Node
    /// may be listed as leaving until its finalizers have run.
    package func removeK3sNode(_ node: DatastoreNode) throws(HostFailure) {
        try removeAgentTokens(of: node.name)
        if node.isLeaving {
            try finishRemoval(of: node.objectName)
        } else {
            try delete(.nodes, node.objectName)
        }
        try delete(.secrets, node.objectName + ".node-password.k3s")
    }

    private func finishRemoval(of name: String) throws(HostFailure) {
        let finalizers = try get(.nodes, name, as: KubernetesObject.self)?.metadata.finalizers ?? []
        guard finalizers.contains(Self.hostsFinalizer) else { return }
        let others = finalizers.filter { $0 != Self.hostsFinalizer }.map(JSONValue.string)
        try patch(.nodes, name, ["metadata": ["finalizers": .array(others)]], mayBeGone: true)
    }
}
