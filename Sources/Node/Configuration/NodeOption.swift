import ClusterPlan

/// An option of `up`, described once: its names, what people read about it, the values that it takes, and
/// where they go in ``NodeConfig``. The options themselves are in the files NodeOption+....swift.
package struct NodeOption: Sendable {
    /// What the flag (`--relay`), the configuration file (`relay:`) and, in capitals behind `EDGEVPN_`, the
    /// environment (`EDGEVPN_RELAY`) share.
    package let rawValue: String
    /// For people, with the default; empty for an option that is not shown.
    package let help: String
    /// What stands for a value in the help; `nil` for the option's own name.
    package let valueName: String?
    /// Whether it may be given more than once; the strongest source's list counts as a whole.
    package private(set) var isList = false
    /// Whether the machines of one mesh usually have the same value, so that a new one is given it by a
    /// member. The others are about one machine: its names, addresses, ports, files and load.
    package private(set) var isShared = false
    /// The accepted values, in words; `nil` if they depend on the datastores.
    package private(set) var acceptedValues: String?
    /// The name in an earlier release, which still works as a flag, a key and a variable.
    package private(set) var formerName: String?
    /// `nil` if the accepted values depend on the datastores.
    private var isValid: (@Sendable (String) -> Bool)?
    /// How edgevpn calls it in the environment.
    private var edgevpnName: String?
    /// How the option itself says on and off. YAML and what writes it have several words for each, and turn
    /// one into another.
    private var switchWords: (on: String?, off: String)?
    private let read: Read

    /// Reads the strongest setting of an option.
    ///
    /// - Parameter datastores: that the mesh can found.
    /// - Returns: what is wrong with it.
    typealias Read =
        @Sendable (Setting, inout NodeConfig, _ datastores: [DatastoreKind]) -> [ConfigProblem]

    init(_ name: String, _ valueName: String?, _ help: String, read: @escaping Read) {
        rawValue = name
        self.valueName = valueName
        self.help = help
        self.read = read
    }

    /// - Parameters:
    ///   - expected: the values that it takes, for whoever gives another one.
    ///   - parse: a value; `nil` for what it does not take.
    init<Value>(
        _ name: String, _ valueName: String? = nil, _ help: String, takes expected: String,
        _ parse: @escaping @Sendable (String) -> Value?,
        set: @escaping @Sendable (inout NodeConfig, Value) -> Void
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

    /// An option that takes several values.
    static func list<Value>(
        _ name: String, _ valueName: String, _ help: String, takes expected: String,
        _ parse: @escaping @Sendable (String) -> Value?,
        set: @escaping @Sendable (inout NodeConfig, [Value]) -> Void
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

    /// An option that is on or off.
    static func flag(
        _ name: String, _ help: String, set: @escaping @Sendable (inout NodeConfig, Bool) -> Void
    ) -> NodeOption {
        NodeOption(name, nil, help, takes: "true or false", { Bool($0) }, set: set)
            .saying(on: "true", off: "false")
    }

    func saying(on: String? = nil, off: String) -> NodeOption {
        var option = self
        option.switchWords = (on, off)
        return option
    }

    func called(_ name: String) -> NodeOption {
        var option = self
        option.edgevpnName = name
        return option
    }

    func formerly(_ name: String) -> NodeOption {
        var option = self
        option.formerName = name
        return option
    }

    var shared: NodeOption {
        var option = self
        option.isShared = true
        return option
    }
}

extension NodeOption: Hashable {
    package static func == (first: NodeOption, second: NodeOption) -> Bool {
        first.rawValue == second.rawValue
    }

    package func hash(into hasher: inout Hasher) { hasher.combine(rawValue) }
}

extension NodeOption: CaseIterable {
    package static let allCases: [NodeOption] = [
        token, tokenFile, stateDirectory, interface, address, hostname, listen, peer, dht,
        dhtBootstrap, dhtAnnounce, dhtPlain, mdns, dns, dnsZone, dnsUpstream, dnsRoute, dnsClient,
        dnsQueryLog, dnsIntegration, api, relay, relayTLS, portMapping, birthdayPunching,
        openFirewall, route, acceptRoutes, routeMasquerade, routeDNS, offerExit, exitNode,
        exitFallback, proxy, proxyLogin, forward, serve, shards, packetCipher, cluster, role,
        initSystem, k3sBinary, k3sDataDirectory, k3sConfigDirectory, foundingLog, cloudConfig,
        logLevel,
    ]

    package init?(rawValue: String) {
        guard let option = NodeOption.allCases.first(where: { $0.names.contains(rawValue) }) else {
            return nil
        }
        self = option
    }

    package var flag: String { "--\(rawValue)" }

    /// The current name, then the former name.
    package var names: [String] { [rawValue] + (formerName.map { [$0] } ?? []) }

    /// The project's own names first, then the one that edgevpn gave it.
    package var environmentNames: [String] {
        names.map { "EDGEVPN_" + $0.uppercased().replacing("-", with: "_") }
            + (edgevpnName.map { [$0] } ?? [])
    }

    /// Lowercases an enumerated value, such as `K3s` or `EXEC:/Opt/store`. A value that is valid as
    /// written keeps its case, and so does everything after a slash: names and paths are case-sensitive.
    private func foldingCase(_ text: String) -> String {
        let keyword = text.prefix { $0 != "/" }
        let folded = keyword.lowercased() + text[keyword.endIndex...]
        // `None` would also be valid as an interface name.
        guard let isValid, folded != switchWords?.off else { return folded }
        return !isValid(text) && isValid(folded) ? folded : text
    }

    /// Normalizes the letter case of `text`, and synonyms of on and off.
    func spelled(_ text: String) -> String {
        let text = foldingCase(text)
        guard let words = switchWords, let isOn = switchValue(text) else { return text }
        // Where no word stands for on, a single letter may be a name.
        if words.on == nil, text.utf8.count == 1 { return text }
        return isOn ? words.on ?? text : words.off
    }

    /// The help text with the accepted values inserted before the default.
    package func help(listing choices: String) -> String {
        help.replacing(". (default:", with: ": \(choices). (default:")
    }

    func apply(
        _ setting: Setting, to config: inout NodeConfig, _ datastores: [DatastoreKind]
    ) -> [ConfigProblem] {
        read(setting, &config, datastores)
    }
}

extension Setting {
    /// That the option does not take a value.
    func problem(_ text: String, _ expected: String) -> ConfigProblem {
        problem("invalid value \(quoted(text)) for \(option.rawValue)", fix: "use \(expected)")
    }
}
