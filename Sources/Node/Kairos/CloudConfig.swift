import Configuration
import MeshBase
import YAML

/// A setting and its location in a file.
package struct Located<Value: Hashable & Sendable>: Hashable, Sendable {
    package var value: Value
    /// The key path, such as `p2p.auto.enabled`.
    package var path: String
    package var location: YAMLLocation

    func problem(_ message: String, fix: String) -> ConfigError {
        location.problem("\(path): \(message)", fix: fix)
    }
}

/// The cloud-config settings of Kairos' p2p provider (provider-kairos, `internal/provider/config`).
package struct CloudConfig: Hashable, Sendable {
    package struct Mesh: Hashable, Sendable {
        /// Secret.
        package var networkToken: Located<RedactedText>?
        package var networkID: Located<String>?
        package var role: Located<String>?
        package var dns: Located<Bool>?
        package var logLevel: Located<String>?
        package var minimumNodes: Located<Int>?
        package var disablesDHT: Located<Bool>?
        package var createsVPN: Located<Bool>?
        package var usesVPN: Located<Bool>?
        package var environment: [Located<String>] = []
        package var isAutomatic: Located<Bool>?
        package var isHighlyAvailable: Located<Bool>?
        package var additionalMasters: Located<Int>?
        package var externalDatabase: Located<RedactedText>?
        /// The keys of `p2p` and `p2p.auto.ha` that are in use.
        var keys: [Located<String>] = []

        /// Whether the cloud-config asks for more than one server.
        var hasSeveralMasters: Bool { isHighlyAvailable?.value ?? (additionalMasters != nil) }
    }

    /// `k3s`, `k3s-agent`, `k0s` or `k0s-worker`.
    package struct Distribution: Hashable, Sendable {
        package var isEnabled = false
        package var arguments: [Located<String>] = []
        /// Values may be secret.
        package var environment: [Located<String>] = []
        package var hasEmbeddedRegistry = false
        /// The keys of the section that are in use.
        var keys: [Located<String>] = []
    }

    package var mesh: Mesh?
    package var k3s: Distribution
    package var k3sAgent: Distribution
    package var k0s: Distribution
    package var k0sWorker: Distribution
    /// The kube-vip address.
    package var virtualAddress: Located<String>?
    /// The keys of `kubevip` that are in use.
    var virtualAddressKeys: [Located<String>]
    /// The names below `stages`.
    var stages: [Located<String>]
    /// Warnings about settings that have no effect, with their locations.
    package var warnings: [ConfigError] = []

    /// The warnings about unknown keys that may be meant to change the cluster's shape.
    var unknownClusterKeys: [ConfigError] = []

    /// All known keys, by section.
    static let keys: [String: Set<String>] = [
        "p2p": [
            "network_token", "network_id", "role", "dns", "loglevel", "logLevel", "vpn",
            "minimum_nodes", "disable_dht", "auto", "dynamic_roles",
        ],
        "p2p.vpn": ["create", "use", "env"],
        "p2p.auto": ["enabled", "enable", "ha"],
        "p2p.auto.ha": ["enabled", "enable", "master_nodes", "external_db"],
        "k3s": distributionKeys.union(["embedded_registry"]),
        "k3s-agent": distributionKeys.union(["embedded_registry"]),
        "k0s": distributionKeys, "k0s-worker": distributionKeys,
    ]
    private static let distributionKeys: Set = [
        "enabled", "args", "env", "replace_args", "replace_env",
    ]
    /// `kubevip` has about sixty keys, which are not listed.
    static let sections = Set(keys.keys.filter { !$0.contains(".") }).union(["kubevip"])

    /// Parses and merges the files. Later files override earlier ones.
    ///
    /// - Throws: all type errors together.
    package init(_ files: [CloudConfigFile]) throws(ConfigErrors) {
        var whole: YAMLValue?
        var problems: [ConfigError] = []
        for file in files {
            do throws(ConfigError) {
                let entries = try readYAML(file.text, file: file.name, sections: Self.sections)
                let location = YAMLLocation(file: file.name, line: nil)
                var value = YAMLValue(content: .mapping(entries), location: location)
                if !file.hasLines { value = value.withoutLines }
                whole = try whole?.merged(with: value, key: "") ?? value
            } catch {
                problems.append(error)
            }
        }
        var reader = CloudConfigReader(root: whole)
        mesh = reader.mesh()
        k3s = reader.distribution("k3s")
        k3sAgent = reader.distribution("k3s-agent")
        k0s = reader.distribution("k0s")
        k0sWorker = reader.distribution("k0s-worker")
        virtualAddress = reader.text("kubevip.eip")
        virtualAddressKeys = reader.keysInUse(below: "kubevip")
        stages = files.flatMap(\.stages)
        let unknownKeys = reader.unknownKeys()
        warnings = unknownKeys.map(\.warning)
        unknownClusterKeys = unknownKeys.filter(\.shapesCluster).map(\.warning)
        problems += reader.problems
        guard problems.isEmpty else { throw ConfigErrors(problems) }
    }
}

/// The text of one cloud-config.
package struct CloudConfigFile: Sendable {
    package var name: String
    package var text: String
    /// Whether messages should include line numbers. False for a config that the Kairos agent
    /// merged.
    package var hasLines: Bool

    package init(name: String, text: String, hasLines: Bool = true) {
        self.name = name
        self.text = text
        self.hasLines = hasLines
    }

    /// Whether one of the first ten lines is a cloud-config header, as Kairos requires (kairos-sdk,
    /// `HasValidHeader`).
    package var isMarked: Bool {
        text.split(separator: "\n", maxSplits: 10, omittingEmptySubsequences: false).prefix(10)
            .contains { line in
                ["#cloud-config", "#kairos-config", "#node-config"].contains(
                    line.trimmingSuffix(while: \.isWhitespace))
            }
    }

    /// Kairos runs the stages itself, so errors in them are ignored here.
    fileprivate var stages: [Located<String>] {
        let section = (try? readYAML(text, file: name, sections: ["stages"]))?.first?.value
        guard case .mapping(let entries) = (hasLines ? section : section?.withoutLines)?.content
        else { return [] }
        return entries.map {
            Located(value: $0.key, path: "stages.\($0.key)", location: $0.location)
        }
    }
}

extension YAMLValue {
    fileprivate var withoutLines: YAMLValue {
        var value = self
        value.location.line = nil
        switch content {
        case .null, .text: break
        case .list(let items): value.content = .list(items.map(\.withoutLines))
        case .mapping(let entries):
            value.content = .mapping(
                entries.map { entry in
                    var entry = entry
                    entry.location.line = nil
                    entry.value = entry.value.withoutLines
                    return entry
                })
        }
        return value
    }
}
