import ClusterModel
import Logging
import MeshBase
import MeshNode
import NetAddress

/// Options for the datastore, the API and the log.
extension NodeOption {
    /// The help lists no datastores; the caller that knows them adds them.
    package static let cluster = NodeOption(
        "cluster", nil,
        "Bootstrap or join a cluster of this type (k3s and kubeadm are in beta). (default: none)"
    ) { setting, config, datastores in
        let datastores = [.none] + datastores
        guard let text = setting.values.last else { return [] }
        guard let chosen = datastores.lazy.compactMap({ $0.chosen(by: text) }).first else {
            return [setting.problem(text, datastores.choices)]
        }
        config.clusterKind = chosen
        return []
    }.withBooleanValues(off: "none").shared

    package static let role = NodeOption(
        "role", nil,
        "Set this machine's role in the cluster: auto, server, agent or none. auto joins "
            + "as a server until the cluster has enough servers, and otherwise as an agent. "
            + "(default: auto)",
        takes: "auto, server, agent or none", { named($0, among: RolePreference.self) }
    ) { $0.clusterRole = $1 }.withBooleanValues(off: "none")

    package static let initSystem = NodeOption(
        "init", nil,
        "Select what manages the K3s process: auto, systemd, openrc or supervise (the "
            + "node itself). (default: auto)",
        takes: "auto, systemd, openrc or supervise", InitSystemMode.init(rawValue:)
    ) { $0.initSystem = $1 }

    package static let k3sBinary = NodeOption(
        "k3s-binary", "file",
        "Run this K3s or k0s binary. (default: k3s or k0s in the standard directories)",
        takes: "the name or path of a binary", nonEmpty
    ) { $0.k3sBinary = $1 }

    package static let k3sDataDirectory = NodeOption(
        "k3s-data-dir", "dir",
        "Set the data directory of K3s or k0s. (default: the directory that K3s is configured "
            + "with, or /var/lib/k0s)",
        takes: "an absolute path", absolutePath
    ) { $0.k3sDataDirectory = $1 }

    package static let k3sConfigDirectory = NodeOption(
        "k3s-config-dir", "dir",
        "Set the configuration directory of K3s. (default: /etc/rancher/k3s)",
        takes: "an absolute path",
        absolutePath
    ) { $0.k3sConfigDirectory = $1 }

    package static let renewCertificates = NodeOption.toggle(
        "renew-certificates",
        "Restart K3s 60 days before its certificates expire, one machine at a time, so that it "
            + "renews them. (default: on)"
    ) { $0.renewsCertificates = $1 }
    .settable(by: .localCommand)

    package static let bootstrapLog = NodeOption(
        "bootstrap-log", "file",
        "Record the cluster bootstrap in this file, for `simulate --replay`. (default: none)",
        takes: "an absolute path", absolutePath
    ) { $0.bootstrapLog = $1 }

    package static let api = NodeOption(
        "api", "address",
        "Serve the HTTP API on unix:PATH or on ADDRESS:PORT (in addition to the default "
            + "socket), or pass off to disable it. (default: unix:/run/edgevpn/api.sock)",
        takes: "unix:/PATH (at most \(APIAddress.longestPath) bytes), ADDRESS:PORT or off",
        apiAddress
    ) { $0.api = $1 }.withBooleanValues(off: "off").withEdgevpnName("APILISTEN")

    package static let apiSocketGroup = NodeOption(
        "api-socket-group", "group",
        "Give this group read-only access to the API's unix socket. (default: none)",
        takes: "a group name from /etc/group, or a group ID", nonEmpty
    ) { $0.apiSocketGroup = $1 }

    package static let apiSocketMode = NodeOption(
        "api-socket-mode", "mode",
        "Set the permissions of the API's unix socket. Users other than root and the node's own "
            + "get read-only access. (default: 0660 with --api-socket-group, otherwise 0600)",
        takes: "octal permissions that include 0600, such as 0660 or 0666", socketMode
    ) { $0.apiSocketMode = $1 }

    package static let remoteAccess = NodeOption(
        "remote-access", "write|read|off",
        "Limit what machines with a grant can do here with --on. With read and off, the node also "
            + "ignores the settings of the access policy. (default: write)",
        takes: "write, read or off", RemoteAccessLimit.init(rawValue:)
    ) { $0.remoteAccess = $1 }.withBooleanValues(on: "write", off: "off")

    /// The cloud-config files are read before the other options.
    package static let cloudConfig = NodeOption.list(
        "cloud-config", "dir",
        "Apply the p2p, k3s and k0s sections of the Kairos cloud-config files in these "
            + "directories (beta). Can be repeated. (default: none)",
        takes: "a directory", { $0 }
    ) { _, _ in }

    package static let sandbox = NodeOption.toggle(
        "sandbox",
        "Handle network input as an unprivileged user, and leave what requires root to a helper "
            + "process. (default: on)"
    ) { $0.usesSandbox = $1 }

    package static let logLevel = NodeOption(
        "log-level", nil,
        "Set the log level: trace, debug, info, notice, warning, error or critical. "
            + "(default: info)",
        takes: "trace, debug, info, notice, warning, error or critical", loggerLevel
    ) { $0.logLevel = $1 }.withEdgevpnName("EDGEVPNLOGLEVEL")
        .settable(by: .policy)

    package static let logFormat = NodeOption(
        "log-format", nil,
        "Write the log as text, or as json with one object per line. (default: text)",
        takes: "text or json", LogFormat.init(rawValue:)
    ) { $0.logFormat = $1 }
    .settable(by: .localCommand)
}

/// Returns `.some(nil)` for `off`.
private func apiAddress(_ text: String) -> APIAddress?? {
    text == "off" ? .some(nil) : APIAddress(text).map { Optional($0) }
}

/// Parses a log level, including edgevpn's level names.
private func loggerLevel(_ text: String) -> Logger.Level? {
    switch text.lowercased() {
    case "warn": .warning
    case "dpanic", "panic", "fatal": .critical
    default: Logger.Level(rawValue: text)
    }
}
