import Cryptography
import MeshBase

/// The settings that all servers must share. K3s rejects a joining server with a different value
/// ("critical configuration value mismatch"), but a later edit to a server's file would diverge
/// silently at its next start. The founder's settings are therefore certified with READY.
extension K3sPlan {
    /// In `disable`, K3s compares only `servicelb`, but servers that disagree on other components
    /// keep installing and removing them. K3s also compares `supervisor-metrics`, which a joining
    /// server gets from ``K3sClusterConfig``.
    package static let criticalKeys: Set<String> = [
        "cluster-cidr", "service-cidr", "cluster-dns", "cluster-domain", "flannel-backend",
        "flannel-external-ip", "flannel-ipv6-masq", "egress-selector-mode", "embedded-registry",
        "secrets-encryption", "secrets-encryption-provider", "disable-cloud-controller",
        "disable-helm-controller", "disable-network-policy", "disable",
    ]
    /// Fifteen keys with a short value each.
    package static let settingsLimit = 2048

    /// The critical keys that are Booleans. All are off by default.
    private static let criticalSwitches: Set<String> = [
        "flannel-external-ip", "flannel-ipv6-masq", "embedded-registry", "secrets-encryption",
        "disable-cloud-controller", "disable-helm-controller", "disable-network-policy",
    ]

    /// Returns the critical settings as sorted lines of YAML, with lists in flow style.
    package static func criticalSettings(in config: K3sConfig) -> [String] {
        criticalKeys.sorted().compactMap { key in config[key].map { "\(key): \(line(of: $0))" } }
    }

    /// Returns the settings that a founder certifies: the operator's, plus a default flannel
    /// backend.
    ///
    /// - Parameter routesPods: whether the default is `host-gw`, or that of K3s.
    package static func bootstrapSettings(in config: K3sConfig, routesPods: Bool) -> [String] {
        // `host-gw` fails to start with an address other than its interface's.
        let usesRoutes = routesPods && !config.isOn("flannel-external-ip")
        let backend = K3sConfig(key: "flannel-backend", items: usesRoutes ? ["host-gw"] : [])
        return criticalSettings(in: K3sConfig(merging: [backend, config]))
    }

    /// Returns the settings that a server must use: the certified ones, unless the operator has
    /// switched the cluster between VXLAN and routes. Pod networks are the same with both.
    ///
    /// - Parameter later: the files loaded after the drop-in, whose overrides are deliberate.
    package static func activeSettings(certified: K3sConfig, later: K3sConfig) -> K3sConfig {
        let key = "flannel-backend"
        let founded = certified[key] ?? ["vxlan"]
        guard let wanted = later[key],
            [founded, wanted].allSatisfy([["vxlan"], ["host-gw"]].contains)
        else { return certified }
        return K3sConfig(merging: [certified, K3sConfig(key: key, items: wanted)])
    }

    /// Returns the keys whose effective value differs from the certified one, sorted. An operator
    /// may change `disable` later, except for `servicelb`, which K3s compares between servers.
    ///
    /// - Parameter config: all files, including the drop-in.
    package static func mismatchedKeys(in config: K3sConfig, certified: K3sConfig) -> [String] {
        criticalKeys.sorted().filter { key in
            if criticalSwitches.contains(key) { return config.isOn(key) != certified.isOn(key) }
            guard key == "disable" else { return config[key] != certified[key] }
            let isDisabled = [config, certified].map { ($0[key] ?? []).contains("servicelb") }
            return isDisabled[0] != isDisabled[1]
        }
    }

    /// Parses the settings in a grant. Accepts only critical keys, one short line each.
    package static func settings(granted text: String) -> [String]? {
        let lines = text.split(separator: "\n").map(String.init)
        let isFine = lines.allSatisfy { line in
            guard let colon = line.firstIndex(of: ":") else { return false }
            return criticalKeys.contains(String(line[..<colon]))
                && line.utf8.allSatisfy { $0 >= 32 && $0 < 127 }
        }
        return isFine && text.utf8.count <= settingsLimit ? lines : nil
    }

    /// Returns the certified hash: SHA-256 of the length-prefixed label "edgevpn-swift critical
    /// settings v1" and the newline-terminated lines, as they appear in a server's grant.
    package static func hash(ofSettings text: String) -> Bytes32 {
        var writer = ByteWriter(capacity: 64 + text.utf8.count)
        writer.write(shortText: "edgevpn-swift critical settings v1")
        writer.write(raw: Array(text.utf8))
        return sha256(writer.bytes)
    }

    /// Quotes only the items that need it, so that ordinary settings have the same hash in every
    /// release.
    private static func line(of items: [String]) -> String {
        let punctuation = items.count == 1 ? "./:-_=," : "./:-_="
        let words = items.map { item in
            let isPlain =
                item.prefix(1).allSatisfy { $0.isLetter || $0.isNumber } && !item.hasSuffix(":")
                && item.allSatisfy { $0.isLetter || $0.isNumber || punctuation.contains($0) }
            return isPlain ? item : item.yamlQuoted
        }
        return words.count == 1 ? words[0] : "[" + words.joined(separator: ", ") + "]"
    }
}
