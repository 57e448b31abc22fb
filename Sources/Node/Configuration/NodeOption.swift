import ClusterModel
import MeshBase

/// The definition of an option of `up`: its names, its help, its accepted values and how it sets
/// ``DaemonOptions``. The options are declared in the NodeOption+*.swift files.
package struct NodeOption: Sendable {
    /// Who may set an option. Each case includes the earlier ones.
    package enum Authority: Comparable, Sendable {
        /// Files, the environment and the flags of `up`. An API client must not be able to choose the
        /// files that the node reads, writes or runs, its datastore, or who can reach the API.
        case configuration
        /// `set` on the machine itself.
        case localCommand
        /// `set --on`. The option must be live, because the change has to be confirmed.
        case remoteCommand
        /// The settings of the access policy, which apply to groups and without confirmation.
        case policy
    }

    /// The name shared by the flag (`--relay`), the configuration key (`relay:`) and the
    /// environment variable (`EDGEVPN_RELAY`).
    package let rawValue: String
    /// The help text, including the default. Empty for a hidden option.
    package let help: String
    /// The placeholder for the value in the help; `nil` uses the option's name.
    package let valueName: String?
    /// Whether the option can be repeated. Lists from different sources are not merged.
    package private(set) var isList = false
    /// Whether the value is usually the same across a mesh, so that a member passes it to a new
    /// machine. Other options are specific to one machine: its names, addresses, ports, files and
    /// load.
    package private(set) var isShared = false
    package private(set) var authority: Authority = .configuration
    /// A description of the accepted values; `nil` if they depend on the datastores.
    package private(set) var acceptedValues: String?
    /// `nil` if the accepted values depend on the datastores.
    private var isValid: (@Sendable (String) -> Bool)?
    /// The name of edgevpn's equivalent environment variable.
    private var edgevpnName: String?
    /// The option's own values for on and off. YAML has several synonyms for each, and tools that
    /// write YAML convert between them.
    private var booleanValues: (on: String?, off: String)?
    let apply: Apply

    /// Applies the highest-precedence setting of an option.
    ///
    /// - Parameter datastores: the supported cluster types.
    /// - Returns: the errors in the setting.
    typealias Apply =
        @Sendable (Setting, inout DaemonOptions, _ datastores: [DatastoreKind]) -> [ConfigError]

    init(_ name: String, _ valueName: String?, _ help: String, apply: @escaping Apply) {
        rawValue = name
        self.valueName = valueName
        self.help = help
        self.apply = apply
    }

    /// - Parameter expected: describes the accepted values, for error messages.
    /// - Parameter parse: returns `nil` for an invalid value.
    init<Value>(
        _ name: String, _ valueName: String? = nil, _ help: String, takes expected: String,
        _ parse: @escaping @Sendable (String) -> Value?,
        set: @escaping @Sendable (inout DaemonOptions, Value) -> Void
    ) {
        self.init(name, valueName, help) { setting, config, _ in
            guard let text = setting.values.last else { return [] }
            guard let value = parse(text) else { return [setting.problem(text, expected)] }
            set(&config, value)
            return []
        }
        acceptedValues = expected
        isValid = { parse($0) != nil }
    }

    /// Creates an option that can be repeated.
    static func list<Value>(
        _ name: String, _ valueName: String, _ help: String, takes expected: String,
        _ parse: @escaping @Sendable (String) -> Value?,
        set: @escaping @Sendable (inout DaemonOptions, [Value]) -> Void
    ) -> NodeOption {
        var option = NodeOption(name, valueName, help) { setting, config, _ in
            set(&config, setting.values.compactMap(parse))
            return setting.values.filter { parse($0) == nil }
                .map { setting.problem($0, expected) }
        }
        option.isList = true
        option.acceptedValues = expected
        option.isValid = { parse($0) != nil }
        return option
    }

    /// Creates a boolean option.
    static func flag(
        _ name: String, _ help: String, set: @escaping @Sendable (inout DaemonOptions, Bool) -> Void
    ) -> NodeOption {
        NodeOption(name, nil, help, takes: "true or false", { Bool($0) }, set: set)
            .withBooleanValues(on: "true", off: "false")
    }

    /// Creates an option whose value is `on` or `off`.
    static func toggle(
        _ name: String, _ help: String, set: @escaping @Sendable (inout DaemonOptions, Bool) -> Void
    ) -> NodeOption {
        NodeOption(
            name, "on|off", help, takes: "on or off", { ["on": true, "off": false][$0] }, set: set
        ).withBooleanValues(on: "on", off: "off")
    }

    /// Whether the option is a boolean, which takes no value on the command line.
    package var isFlag: Bool { booleanValues?.on == "true" }

    func withBooleanValues(on: String? = nil, off: String) -> NodeOption {
        var option = self
        option.booleanValues = (on, off)
        return option
    }

    func withEdgevpnName(_ name: String) -> NodeOption {
        var option = self
        option.edgevpnName = name
        return option
    }

    func settable(by authority: Authority) -> NodeOption {
        var option = self
        option.authority = authority
        return option
    }

    var shared: NodeOption {
        var option = self
        option.isShared = true
        return option
    }
}

/// Options are compared, hashed and encoded by their name.
extension NodeOption: RawRepresentable, Hashable, Codable {}

extension NodeOption: CaseIterable {
    package static let allCases: [NodeOption] = [
        token, tokenFile, owner, stateDirectory, interface, address, hostname, ephemeral, visitor,
        listen, peer, advertiseEndpoint, transport,
        dht, dhtBootstrap, dhtAnnounce, dhtPlain, mdns, dns, dnsZone, dnsUpstream, dnsRoute,
        dnsClient,
        dnsQueryLog, dnsIntegration, api, apiSocketGroup, apiSocketMode, remoteAccess, relay,
        relayTLS,
        portMapping, birthdayPunching, metered,
        openFirewall, trustedNetwork, clusterPorts, clusterNetwork, loadBalancer, route,
        acceptRoutes,
        routeMasquerade, routeDNS,
        offerExit, exitNode,
        exitFallback, proxy, proxyLogin, forward, serve, shards, aes, packetCipher, cluster, role,
        site, keepBackups, renewCertificates,
        initSystem, k3sBinary, k3sDataDirectory, k3sConfigDirectory, bootstrapLog, cloudConfig,
        sandbox, logLevel, logFormat,
    ]

    /// Whether `set` can store this option.
    package var isSettable: Bool { authority >= .localCommand }

    package var isSettableByPolicy: Bool { authority >= .policy }

    package init?(rawValue: String) {
        guard let option = NodeOption.allCases.first(where: { $0.rawValue == rawValue }) else {
            return nil
        }
        self = option
    }

    package var flag: String { "--\(rawValue)" }

    /// This project's variable names, followed by edgevpn's.
    package var environmentNames: [String] {
        ["EDGEVPN_" + rawValue.uppercased().replacing("-", with: "_")]
            + (edgevpnName.map { [$0] } ?? [])
    }

    /// Lowercases an enumerated value, such as `K3s` or `EXEC:/Opt/store`. A value that is valid as
    /// written keeps its case, and so does everything after a slash: names and paths are case-sensitive.
    private func foldingCase(_ text: String) -> String {
        let keyword = text.prefix { $0 != "/" }
        let folded = keyword.lowercased() + text[keyword.endIndex...]
        guard folded != text else { return text }
        // `None` would also be valid as an interface name.
        guard let isValid, folded != booleanValues?.off else { return folded }
        return !isValid(text) && isValid(folded) ? folded : text
    }

    /// Normalizes the letter case of `text`, and synonyms of on and off.
    func normalized(_ text: String) -> String {
        let text = foldingCase(text)
        guard let words = booleanValues, let isOn = parseBoolean(text) else { return text }
        // If the option has no value for on, a single letter may be a name.
        if words.on == nil, text.utf8.count == 1 { return text }
        return isOn ? words.on ?? text : words.off
    }

    /// The help text, which also states whether a change needs a restart.
    ///
    /// - Parameter choices: accepted values to insert before the default.
    package func description(listing choices: String? = nil) -> String {
        let list = choices.map { ": \($0)" } ?? ""
        let effect = isLive ? "Applies without a restart" : "Requires a restart"
        return help.replacing(". (default:", with: "\(list). \(effect). (default:")
    }

    /// The default, as the help describes it.
    package var defaultDescription: String {
        help.firstRange(of: "(default: ").map { String(help[$0.upperBound...].dropLast()) } ?? "off"
    }

    func accepts(_ value: String) -> Bool { isValid?(normalized(value)) != false }

    /// Whether `values` is how `set` spells an empty list: an empty string, or `none`.
    func isEmptyList(_ values: [String]) -> Bool {
        isList && (values == [""] || (values == ["none"] && isValid?("none") == false))
    }
}

extension Setting {
    /// Returns the error for an invalid value.
    func problem(_ text: String, _ expected: String) -> ConfigError {
        let isJoinedList =
            option.isList && [.flag, .set].contains(source) && text.contains { ", ".contains($0) }
        return problem(
            "invalid value \(quoted(text)) for \(option.rawValue)",
            fix: "use \(expected)" + (isJoinedList ? "; for several values, repeat the option" : "")
        )
    }
}
