/// Settings from environment variables. edgevpn's variables are also supported, so that migrated
/// machines can keep their files.
package struct EnvironmentSettings {
    package private(set) var settings: [NodeOption: Setting] = [:]
    /// edgevpn variables that have no equivalent here, sorted.
    package private(set) var idle: [String] = []
    /// Unrecognized variables with this program's prefix, sorted.
    package private(set) var unknown: [String] = []

    /// - Parameter isWhole: whether this is a process's entire environment, which mostly holds
    ///   unrelated variables.
    package init(_ environment: [String: String], isWhole: Bool = true) {
        // With DHCP, edgevpn's ADDRESS is only the start of a negotiation, which does not exist
        // here.
        let negotiates = environment["DHCP"].flatMap(parseBoolean) ?? false
        for (option, names) in Self.names {
            for name in names where settings[option] == nil {
                guard let text = environment[name], !text.isEmpty,
                    !(name == "ADDRESS" && negotiates),
                    let value = Self.translated(text, of: name)
                else { continue }
                let parts = value.split { $0 == "," || $0 == " " }.map(String.init)
                settings[option] = Setting(
                    option: option, values: option.isList ? parts : [value], source: .environment,
                    path: name)
            }
        }
        let relevant = environment.keys.filter { !isWhole || $0.hasPrefix("EDGEVPN") }
        for name in relevant.sorted() where !Self.known.contains(name) {
            let isNoOp =
                Self.noOpVariables.contains(name)
                && environment[name].flatMap(parseBoolean) != false
            if isNoOp || Self.isInjectedByPlatform(name) { continue }
            let isOwn = name.hasPrefix("EDGEVPN_") && !Self.edgevpnVariables.contains(name)
            if isOwn { unknown.append(name) } else { idle.append(name) }
        }
    }

    /// Translates edgevpn's boolean values to option values. Returns `nil` for the default.
    private static func translated(_ text: String, of name: String) -> String? {
        switch (name, parseBoolean(text)) {
        case ("EDGEVPNDHT", false), ("EDGEVPN_RELAY_SERVICE", false): "off"
        case ("EDGEVPNDHT", true): "public"
        case ("EDGEVPN_RELAY_SERVICE", true): nil
        default: text
        }
    }

    private static let names: [(NodeOption, [String])] = NodeOption.allCases.map {
        ($0, $0.environmentNames)
    }

    /// All recognized variables. `EDGEVPN_API` is the API address for commands, and the next two
    /// supply the bearer token for TCP. `EDGEVPN_CONFIG` is the configuration file, and
    /// `EDGEVPNCONFIG` is edgevpn's. `EDGEVPN_BINARY` and `EDGEVPN_TEST_K3S` select the binaries
    /// under test.
    static let known = Set(names.flatMap(\.1)).union([
        "EDGEVPN_API", "EDGEVPN_API_TOKEN", "EDGEVPN_API_TOKEN_FILE", "EDGEVPN_CONFIG",
        "EDGEVPNCONFIG", "EDGEVPN_BINARY", "EDGEVPN_TEST_K3S",
    ])

    /// edgevpn variables that need no translation: the feature is always on, or they only set a
    /// file location.
    private static let noOpVariables: Set = [
        "API", "APILISTENUNIXMODE", "DHCP", "DHCPLEASEDIR", "DNSFORWARD", "EDGEVPNAUTORELAY",
        "EDGEVPNBOOTSTRAPIFACE", "EDGEVPNHOLEPUNCH", "EDGEVPNLOWPROFILE", "EDGEVPNNATSERVICE",
        "EDGEVPNPRIVKEYCACHE",
    ]

    /// Variables of edgevpn (see its `cmd/util.go`), and one of Kairos, that have this program's
    /// prefix.
    private static let edgevpnVariables: Set = [
        "EDGEVPN_CONNECTION_HIGH_WATER", "EDGEVPN_CONNECTION_LOW_WATER",
        "EDGEVPN_RELAY_SERVICE_NETWORK_ONLY", "EDGEVPN_RELAY_SERVICE_ACL_REFRESH",
        "EDGEVPN_RELAY_MAX_DATA", "EDGEVPN_RELAY_MAX_DURATION", "EDGEVPN_RELAY_MAX_CIRCUITS",
        "EDGEVPN_RELAY_RESERVATION_TTL", "EDGEVPN_RELAY_BUFFER_SIZE", "EDGEVPN_NETWORK_ID",
    ]

    /// Whether Kubernetes or Docker injected the variable for a service or container named edgevpn,
    /// as they do with `..._SERVICE_HOST`, `..._PORT=tcp://...` and others.
    private static func isInjectedByPlatform(_ name: String) -> Bool {
        guard name.hasPrefix("EDGEVPN_") else { return false }
        let words = name.split(separator: "_").dropFirst()
        return words.contains("PORT") || words.suffix(2) == ["SERVICE", "HOST"]
            || words.first == "ENV" || words.last == "NAME"
    }
}
