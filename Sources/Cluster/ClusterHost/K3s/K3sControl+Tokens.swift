import ClusterPlan
import LinuxIO
import MeshBase
import NetAddress

/// Each agent has its own token, which is deleted with its Node. The token does not expire, because
/// the agent needs it at every start.
extension K3sControl {
    /// Creates a token that replaces the agent's earlier ones. Returns `nil` only if K3s' help
    /// shows that it cannot create tokens. If K3s fails to run, this throws, so that the shared
    /// token is not handed out.
    func makeAgentToken(
        for node: String, dataDirectory: String
    ) throws(HostFailure) -> K3sBootstrapToken? {
        let help = call(["token", "create", "--help"], limit: K3sControl.limit)
        guard help.hasEnded else { throw HostFailure("\(program): \(help.problem)") }
        guard help.output.contains("--ttl") else { return nil }
        try removeAgentTokens(of: node)
        let made = call(
            [
                "token", "create", "--kubeconfig", kubeconfig, "--data-dir", dataDirectory,
                "--ttl", "0", "--description", K3sBootstrapToken.description(of: node),
            ], limit: K3sControl.limit)
        let line = made.output.split(whereSeparator: \.isNewline).last
        guard made.succeeded, let token = line.flatMap({ K3sBootstrapToken($0) }) else {
            throw HostFailure("token create: \(made.problem)")
        }
        return token
    }

    /// Whether a ready server rejects the token. A server that is starting rejects all tokens, so
    /// this first checks readiness with the kubelet's certificate. A ready server has loaded its
    /// tokens.
    ///
    /// - Parameters:
    ///   - authority: the CA file that verifies the server.
    ///   - file: holds the token during the request, to keep it out of the arguments.
    package func isRefused(
        _ token: K3sBootstrapToken, by server: IPAddress, authority: String, file: String
    ) -> Bool {
        let isReady = run(
            ["--server", K3sPlan.serverURL(server), "get", "--raw=/readyz"], limit: 5_000)
        guard isReady.succeeded, isReady.output.hasPrefix("ok") else { return false }
        let result = get(
            "/apis", from: server, trusting: "certificate-authority: \(authority)",
            user: ["token: \(token.text)"], file: file)
        // kubectl's message for status 401.
        return result.map { !$0.succeeded && $0.errors.contains("must be logged in to the server") }
            ?? false
    }

    /// Requests a path with credentials, which are passed in a temporary kubeconfig at `file`.
    ///
    /// - Parameters:
    ///   - authority: the kubeconfig line that specifies the CA.
    ///   - user: the kubeconfig lines with the credentials.
    /// - Returns: `nil` if the file cannot be written.
    func get(
        _ path: String, from server: IPAddress, trusting authority: String, user: [String],
        file: String
    ) -> CommandOutput? {
        let text = """
            apiVersion: v1
            kind: Config
            clusters:
            - name: default
              cluster:
                \(authority)
                server: \(K3sPlan.serverURL(server))
            users:
            - name: default
              user:
                \(user.joined(separator: "\n    "))
            contexts:
            - name: default
              context:
                cluster: default
                user: default
            current-context: default

            """
        guard (try? writeFile(file, Array(text.utf8))) != nil else { return nil }
        defer { removeFile(file) }
        return call(
            ["kubectl", "--kubeconfig", file, "--request-timeout=5s", "get", "--raw=\(path)"],
            limit: 7_000)
    }

    /// Deletes an agent's tokens, which also invalidates any copies.
    package func removeAgentTokens(of node: String) throws(HostFailure) {
        let listed = run(
            [
                "-n", "kube-system", "get", "secrets", "--no-headers", "--field-selector",
                "type=bootstrap.kubernetes.io/token", "-o",
                "custom-columns=NAME:.metadata.name,DESCRIPTION:.data.description",
            ], limit: K3sControl.limit)
        guard listed.succeeded else { throw HostFailure("get secrets: \(listed.problem)") }
        let description = Array(K3sBootstrapToken.description(of: node).utf8).base64
        for line in listed.output.split(whereSeparator: \.isNewline) {
            let words = line.split(separator: " ")
            guard words.count == 2, words[1] == description,
                words[0].hasPrefix("bootstrap-token-")
            else { continue }
            let deleted = run(
                ["-n", "kube-system", "delete", "secret", String(words[0]), "--ignore-not-found"],
                limit: K3sControl.limit)
            guard deleted.succeeded else {
                throw HostFailure("delete secret: \(deleted.problem)")
            }
        }
    }
}
