import Cryptography
import MeshBase
import NetAddress

/// Pure functions that generate K3s' configuration and parse its output. They follow K3s'
/// documentation and source; version differences are noted where they matter.
package enum K3sPlan {
    /// Port of the supervisor and of the Kubernetes API.
    package static let apiPort = 6443
    /// The file in `config.yaml.d` that this daemon manages. All others belong to the operator.
    package static let dropInName = "90-edgevpn.yaml"

    /// The inputs to the managed configuration file.
    package struct DropIn: Hashable, Sendable {
        package var role: DatastoreRole
        /// Only between the claim and the certified outcome.
        package var isBootstrapping = false
        /// `https://host:6443` of a server to join; `nil` during bootstrap.
        package var server: String?
        package var identity: HostIdentity
        /// The name of an adopted or inherited Node.
        package var nodeName: String?
        package var interface: String
        /// `nil` for K3s' own default.
        package var dataDirectory: String?
        package var kubeconfig: String?
        package var tokenFile: String
        /// Servers only.
        package var agentTokenFile: String?
        /// Additional SANs for the API server's certificate.
        package var names: [String] = []
        /// Lines of the form `key: value`, the founder's critical settings.
        package var settings: [String] = []
        /// K3s exits unless `node-ip` has every address family of the pod networks (K3s v1.34,
        /// pkg/agent/run.go).
        package var isDualStack = false
        /// Keys of earlier files that K3s must not see. K3s turns each item of a list into a flag, so
        /// an empty list cancels a key (pkg/configfilearg/parser.go).
        package var cancelledKeys: [String] = []

        package init(
            role: DatastoreRole, identity: HostIdentity, interface: String, tokenFile: String
        ) {
            self.role = role
            self.identity = identity
            self.interface = interface
            self.tokenFile = tokenFile
        }

        /// The file's text. It refers to secret files but contains no secrets.
        package var text: String {
            var lines = ["# Written by edgevpn-swift; changes here are lost."]
            if isBootstrapping { lines.append("cluster-init: true") }
            if let server { lines.append("server: \(server.yamlQuoted)") }
            lines.append("token-file: \(tokenFile.yamlQuoted)")
            if let agentTokenFile { lines.append("agent-token-file: \(agentTokenFile.yamlQuoted)") }
            lines.append("node-name: \((nodeName ?? identity.name).yamlQuoted)")
            if nodeName != nil {
                lines += [
                    "node-label+:",
                    "  - " + "\(DatastoreNode.nameLabel)=\(identity.name)".yamlQuoted,
                ]
            }
            let addresses = isDualStack ? "\(identity.ipv4),\(identity.ipv6)" : "\(identity.ipv4)"
            lines.append("node-ip: \(addresses.yamlQuoted)")
            lines.append("flannel-iface: \(interface.yamlQuoted)")
            if let dataDirectory { lines.append("data-dir: \(dataDirectory.yamlQuoted)") }
            if role == .server {
                lines.append("advertise-address: \("\(identity.ipv4)".yamlQuoted)")
                // Append to the operator's SANs from earlier files.
                lines.append("tls-san+:")
                let own = ["\(identity.ipv4)", "\(identity.ipv6)", identity.dnsName]
                lines += (own + names).map { "  - \($0.yamlQuoted)" }
                if let kubeconfig { lines.append("write-kubeconfig: \(kubeconfig.yamlQuoted)") }
                lines += settings
            }
            lines += cancelledKeys.map { "\($0): []" }
            return lines.joined(separator: "\n") + "\n"
        }
    }

    package static func serverURL(_ address: IPAddress) -> String {
        "https://\(address):\(apiPort)"
    }
}

/// A join token of K3s: `K10<sha256 of the CA>::<user>:<secret>`.
package struct K3sToken: Hashable, Sendable {
    package var caHash: Bytes32
    /// `server` or `node`.
    package var user: String
    /// Secret.
    package var secret: String

    package init(caHash: Bytes32, user: String, secret: String) {
        self.caHash = caHash
        self.user = user
        self.secret = secret
    }

    /// Returns `nil` unless `text` is in the full form.
    package init?(_ text: String) {
        guard text.hasPrefix("K10"), text.utf8.count > 70 else { return nil }
        let hex = text.dropFirst(3).prefix(64)
        let rest = text.dropFirst(67)
        guard rest.hasPrefix("::"), let hash = Bytes32(hex: hex),
            let colon = rest.dropFirst(2).firstIndex(of: ":")
        else { return nil }
        let user = String(rest.dropFirst(2)[..<colon])
        let secret = String(rest[rest.index(after: colon)...])
        guard !user.isEmpty, !secret.isEmpty, secret.utf8.allSatisfy({ $0 > 32 && $0 < 127 })
        else { return nil }
        self.init(caHash: hash, user: user, secret: secret)
    }

    package var text: String { "K10\(caHash)::\(user):\(secret)" }

    /// Replaces the CA hash in a token file's text. A token without a hash is unchanged.
    package static func replacingHash(in text: String, by hash: Bytes32) -> String {
        guard text.hasPrefix("K10"), text.dropFirst(67).hasPrefix("::") else { return text }
        return "K10\(hash)" + text.dropFirst(67)
    }
}
