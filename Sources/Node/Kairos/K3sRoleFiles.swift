import Configuration
import MeshBase
import YAML

/// The `k3s` and `k3s-agent` sections, as the contents of K3s' files. Both roles are kept, because
/// a machine's role is assigned at run time.
package struct K3sRoleFiles: Hashable, Sendable {
    package enum Role: String, Hashable, Sendable, CaseIterable {
        case server
        case agent
    }

    /// Lines of K3s' configuration file; empty for none.
    package var settings: [Role: [String]] = [:]
    /// Variables of the service, `NAME='value'` each; secret.
    package var environment: [Role: [String]] = [:]
    /// The argument of `--config`, which K3s ignores as a key of a file.
    package var configFiles: [Role: String] = [:]

    package init() {}

    /// - Parameter isCoordinated: whether the node starts K3s and sets the keys that it needs.
    init(_ config: CloudConfig, isCoordinated: Bool, _ notes: inout KairosDiagnostics) {
        var server = K3sFlags(config.k3s.arguments, isCoordinated: isCoordinated, &notes)
        if config.k3s.hasEmbeddedRegistry { server.add("embedded-registry", "true") }
        if let address = config.virtualAddress, !address.value.isEmpty {
            server.add("tls-san", address.value)
            notes.warn(
                address,
                "kube-vip is not deployed; the address is only added to the API server's "
                    + "certificate",
                fix: "deploy it yourself, or use the mesh's shared API address")
        }
        // As in provider-kairos, a worker of a coordinated cluster uses only an enabled section.
        let agents = config.k3sAgent.isEnabled || !isCoordinated ? config.k3sAgent : nil
        let agent = K3sFlags(agents?.arguments ?? [], isCoordinated: isCoordinated, &notes)
        settings = [.server: server.lines, .agent: agent.lines]
        let reserved = isCoordinated ? Self.ownVariables : []
        environment = [
            .server: environmentLines(config.k3s.environment, reserved: reserved, &notes),
            .agent: environmentLines(agents?.environment ?? [], reserved: reserved, &notes),
        ]
        configFiles[.server] = server.configFile
        configFiles[.agent] = agent.configFile
        for (role, file) in configFiles {
            environment[role, default: []].insert("K3S_CONFIG_FILE=\(file.shellQuoted)", at: 0)
        }
    }

    /// Variables that would override the settings in the node's drop-in.
    private static let ownVariables: Set = [
        "K3S_TOKEN", "K3S_TOKEN_FILE", "K3S_AGENT_TOKEN", "K3S_AGENT_TOKEN_FILE", "K3S_URL",
        "K3S_CLUSTER_INIT", "K3S_NODE_NAME", "K3S_DATA_DIR", "K3S_DATASTORE_ENDPOINT",
        "K3S_CONFIG_FILE",
    ]
}

/// Converts K3s flags to configuration file syntax: `--disable=traefik` becomes `disable:
/// 'traefik'`.
struct K3sFlags {
    private var keys: [String] = []
    private var values: [String: [String]] = [:]
    private(set) var configFile: String?

    /// Keys that the node sets itself, or that would start another cluster.
    private static let ownKeys: Set = [
        "server", "token", "token-file", "agent-token", "agent-token-file", "cluster-init",
        "cluster-reset", "node-ip", "node-name", "with-node-id", "flannel-iface",
        "advertise-address", "datastore-endpoint", "data-dir", "config",
    ]

    init(_ arguments: [Located<String>], isCoordinated: Bool, _ notes: inout KairosDiagnostics) {
        var open: String?
        for argument in arguments {
            for word in commandWords(of: argument.value) {
                guard word.hasPrefix("-"), Int(word) == nil else {
                    guard let key = open else {
                        notes.fail(
                            argument, "\(quoted(word)) does not belong to any K3s flag",
                            fix: "write --FLAG=VALUE")
                        continue
                    }
                    values[key, default: []].append(word)
                    open = nil
                    continue
                }
                if let key = open { values[key, default: []].append("true") }
                let parts = word.drop { $0 == "-" }.split(
                    separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
                let key = parts.first == "c" ? "config" : String(parts.first ?? "")
                if isCoordinated, Self.ownKeys.contains(key) {
                    notes.warn(argument, "the mesh controls --\(key)", fix: "remove it")
                }
                if !keys.contains(key) { keys.append(key) }
                open = parts.count == 1 ? key : nil
                if parts.count == 2 { values[key, default: []].append(String(parts[1])) }
            }
        }
        if let key = open { values[key, default: []].append("true") }
        if isCoordinated { keys.removeAll { Self.ownKeys.contains($0) } }
        if keys.contains("config") { configFile = values["config"]?.last }
        keys.removeAll { $0 == "config" }
    }

    mutating func add(_ key: String, _ value: String) {
        if !keys.contains(key) { keys.append(key) }
        if !(values[key] ?? []).contains(value) { values[key, default: []].append(value) }
    }

    var lines: [String] {
        keys.flatMap { key in
            let items = (values[key] ?? []).map(\.yamlQuoted)
            return items.count == 1
                ? ["\(key): \(items[0])"] : ["\(key):"] + items.map { "  - \($0)" }
        }
    }
}
