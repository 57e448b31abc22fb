/// Decides whether a K3s that an operator set up can become the mesh's cluster.
package enum K3sAdoption {
    /// The node sets these in its drop-in, and a flag on the command line would override that.
    private static let managedFlags: Set<String> = [
        "cluster-init", "server", "token", "token-file", "agent-token", "agent-token-file",
        "node-name", "node-ip", "flannel-iface", "advertise-address",
    ]

    /// Each key, with why the node cannot run a K3s that has it.
    private static let unsupported: [(key: String, reason: String)] = [
        ("datastore-endpoint", "the data is in an external database"),
        ("disable-agent", "every server needs a Node"),
        ("disable-apiserver", "every server runs the whole control plane"),
        ("disable-etcd", "every server runs the whole control plane"),
        ("rootless", "K3s runs as root"),
        ("vpn-auth", "the mesh replaces that VPN"),
        ("vpn-auth-file", "the mesh replaces that VPN"),
    ]

    /// Returns the flags of a service's command line that must go.
    package static func conflictingFlags(in commandLine: String) -> [String] {
        let blocked = managedFlags.union(K3sPlan.criticalKeys).union(unsupported.map(\.key))
        return flags(in: commandLine).filter(blocked.contains).sorted()
    }

    /// Lists what the adoption cannot carry over, each with its fix.
    ///
    /// - Parameter arguments: the annotation `k3s.io/node-args`, with the flags from the command
    ///   line and from the files; empty if it cannot be read.
    package static func obstacles(config: K3sConfig, arguments: String) -> [String] {
        let given = flags(in: arguments)
        let used = unsupported.filter { key, _ in
            given.contains(key) || config[key].map { $0 != ["false"] && !$0.isEmpty } == true
        }
        var found = used.map { "`\($0.key)` is not supported, because \($0.reason)" }
        if config.isOn("with-node-id") {
            found.append(
                "remove `with-node-id` from config.yaml; the Node keeps its name without it")
        }
        let unsaved = K3sPlan.criticalKeys.intersection(given).filter { config[$0] == nil }
        return found
            + unsaved.sorted().map {
                "move `--\($0)` from the command line of K3s to config.yaml, on every server"
            }
    }

    private static func flags(in text: String) -> Set<String> {
        let words = text.split { !$0.isLetter && !$0.isNumber && $0 != "-" }
        return Set(words.filter { $0.hasPrefix("--") }.map { String($0.dropFirst(2)) })
    }
}
