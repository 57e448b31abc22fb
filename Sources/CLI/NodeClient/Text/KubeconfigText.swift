import JSONCoding
import ClusterHost
import MeshBase
import Operations

/// A kubeconfig that holds no secret, because kubectl gets its certificate from a plugin.
package enum KubeconfigText {
    /// - Parameter credential: `nil` for a kubeconfig that reaches no server.
    /// - Parameter plugin: the plugin's command line.
    package static func text(
        _ credential: KubectlCredentialModel?, context: String? = nil, proxy: String? = nil,
        plugin: [String]
    ) -> String {
        let words = plugin.map(JSONValue.string)
        let exec: JSONValue = [
            "apiVersion": ExecCredential.apiVersion, "command": words[0],
            "args": .array(Array(words.dropFirst())), "interactiveMode": "IfAvailable",
        ]
        let user = (credential?.user ?? "none").doubleQuoted
        let name = context?.doubleQuoted ?? "mesh"
        let cluster = [
            "server: \(credential?.server ?? "https://no-cluster.invalid")",
            credential.map { "certificate-authority-data: \($0.authority.utf8.base64)" },
            proxy.map { "proxy-url: \($0)" },
        ]
        return """
            apiVersion: v1
            kind: Config
            current-context: \(name)
            contexts:
            - {name: \(name), context: {cluster: mesh, user: \(user)}}
            clusters:
            - name: mesh
              cluster:
                \(cluster.compactMap(\.self).joined(separator: "\n    "))
            users:
            - name: \(user)
              user:
                exec: \(exec.text)
            """
    }
}
