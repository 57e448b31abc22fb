import ClusterPlan
import Logging

/// What concerns the datastore, the API and the log.
extension NodeOption {
    /// The help names no datastore: whoever knows them adds them.
    package static let cluster = NodeOption(
        "cluster", nil, "The datastore that the mesh founds"
    ) { setting, config, datastores in
        let datastores = [.none] + datastores
        guard let text = setting.values.last else { return [] }
        guard let chosen = datastores.lazy.compactMap({ $0.chosen(by: text) }).first else {
            return [setting.problem(text, datastores.choices)]
        }
        config.clusterKind = chosen
        return []
    }.saying(off: "none").shared

    package static let role = NodeOption(
        "role", nil, "What this machine may become: auto, server, agent, none.",
        takes: "auto, server, agent or none", { named($0, among: RolePreference.self) }
    ) { $0.clusterRole = $1 }.saying(off: "none")

    package static let initSystem = NodeOption(
        "init", nil, "Who keeps K3s' process: auto, systemd, openrc or supervise.",
        takes: "auto, systemd, openrc or supervise", InitChoice.init(rawValue:)
    ) { $0.initSystem = $1 }

    package static let k3sBinary = NodeOption(
        "k3s-binary", "file", "Default: k3s (or k0s) in the usual directories.",
        takes: "a program's name or path", nonEmpty
    ) { $0.k3sBinary = $1 }

    package static let k3sDataDirectory = NodeOption(
        "k3s-data-dir", "dir", "Default: /var/lib/rancher/k3s (or k0s').",
        takes: "an absolute path", absolutePath
    ) { $0.k3sDataDirectory = $1 }

    package static let k3sConfigDirectory = NodeOption(
        "k3s-config-dir", "dir", "Default: /etc/rancher/k3s.", takes: "an absolute path",
        absolutePath
    ) { $0.k3sConfigDirectory = $1 }

    package static let foundingLog = NodeOption(
        "founding-log", "file",
        "Write what happens to the founding into this file, for `simulate --replay`.",
        takes: "an absolute path", absolutePath
    ) { $0.foundingLog = $1 }

    package static let api = NodeOption(
        "api", "address",
        "unix:PATH, ADDRESS:PORT (beside the default) or off. Default unix:/run/edgevpn/api.sock.",
        takes: "unix:/PATH (at most \(APIAddress.longestPath) bytes), ADDRESS:PORT or off",
        APIChoice.init
    ) { $0.api = $1.address }.saying(off: "off").called("APILISTEN")

    /// Its files are read before the other options.
    package static let cloudConfig = NodeOption.list(
        "cloud-config", "dir",
        "Follow the p2p, k3s and k0s sections of Kairos' cloud-configs in these directories; may be "
            + "repeated.", takes: "a directory", { $0 }
    ) { _, _ in }

    package static let logLevel = NodeOption(
        "log-level", nil, "trace, debug, info, notice, warning, error or critical. Default info.",
        takes: "trace, debug, info, notice, warning, error or critical", loggerLevel
    ) { $0.logLevel = $1 }.called("EDGEVPNLOGLEVEL")
}

/// Where the API is, or that there is none.
private struct APIChoice {
    let address: APIAddress?

    init?(_ text: String) {
        address = APIAddress(text)
        if address == nil, text != "off" { return nil }
    }
}

/// A level by its name here or in edgevpn.
private func loggerLevel(_ text: String) -> Logger.Level? {
    switch text.lowercased() {
    case "warn": .warning
    case "dpanic", "panic", "fatal": .critical
    default: Logger.Level(rawValue: text)
    }
}
