/// What environment variables say: this program's own, and edgevpn's, whose machines keep their files.
package struct EnvironmentSettings {
    package private(set) var settings: [NodeOption: Setting] = [:]
    /// Names of edgevpn's that have no counterpart here, sorted.
    package private(set) var idle: [String] = []
    /// Names under this program's own prefix that mean nothing, sorted.
    private(set) var unknown: [String] = []

    /// - Parameter isWhole: whether the variables are a process's, so that most belong to others.
    package init(_ environment: [String: String], isWhole: Bool = true) {
        // There the address is where the negotiation begins, and here there is none.
        let negotiates = environment["DHCP"].flatMap(switchValue) ?? false
        for option in NodeOption.allCases {
            for name in option.environmentNames where settings[option] == nil {
                guard let text = environment[name], !text.isEmpty,
                    !(name == "ADDRESS" && negotiates),
                    let value = Self.translated(text, of: name)
                else { continue }
                let parts = value.split { $0 == "," || $0 == " " }.map(String.init)
                settings[option] = Setting(
                    option: option, values: option.isList ? parts : [value], path: name)
            }
        }
        for name in environment.keys.sorted() where !Self.known.contains(name) {
            let isFulfilled =
                Self.fulfilled.contains(name) && environment[name].flatMap(switchValue) != false
            if isFulfilled || Self.isPlatforms(name) { continue }
            let isOwn = name.hasPrefix("EDGEVPN_") && !Self.edgevpns.contains(name)
            if isWhole, !name.hasPrefix("EDGEVPN") { continue }
            if isOwn { unknown.append(name) } else { idle.append(name) }
        }
    }

    /// edgevpn's variables say true and false where the options have words; `nil` for what is so anyway.
    private static func translated(_ text: String, of name: String) -> String? {
        switch (name, switchValue(text)) {
        case ("EDGEVPNDHT", false), ("EDGEVPN_RELAY_SERVICE", false): "off"
        case ("EDGEVPNDHT", true): "public"
        case ("EDGEVPN_RELAY_SERVICE", true): nil
        default: text
        }
    }

    /// Of this program: `EDGEVPN_API` is where commands find a node, the next two what its TCP port asks for;
    /// `EDGEVPN_CONFIG` the configuration file, and `EDGEVPNCONFIG` that of edgevpn; `EDGEVPN_BINARY` and
    /// `EDGEVPN_TEST_K3S` tell the tests which programs they test.
    static let known = Set(NodeOption.allCases.flatMap(\.environmentNames)).union([
        "EDGEVPN_API", "EDGEVPN_API_TOKEN", "EDGEVPN_API_TOKEN_FILE", "EDGEVPN_CONFIG",
        "EDGEVPNCONFIG", "EDGEVPN_BINARY", "EDGEVPN_TEST_K3S",
    ])

    /// What they switch on is so here without a word, and where files lie is no concern of theirs.
    private static let fulfilled: Set = [
        "API", "APILISTENUNIXMODE", "DHCP", "DHCPLEASEDIR", "DNSFORWARD", "EDGEVPNAUTORELAY",
        "EDGEVPNBOOTSTRAPIFACE", "EDGEVPNHOLEPUNCH", "EDGEVPNLOWPROFILE", "EDGEVPNNATSERVICE",
        "EDGEVPNPRIVKEYCACHE",
    ]

    /// edgevpn's names that look like this program's own (its `cmd/util.go`), and one of Kairos'.
    private static let edgevpns: Set = [
        "EDGEVPN_CONNECTION_HIGH_WATER", "EDGEVPN_CONNECTION_LOW_WATER",
        "EDGEVPN_RELAY_SERVICE_NETWORK_ONLY", "EDGEVPN_RELAY_SERVICE_ACL_REFRESH",
        "EDGEVPN_RELAY_MAX_DATA", "EDGEVPN_RELAY_MAX_DURATION", "EDGEVPN_RELAY_MAX_CIRCUITS",
        "EDGEVPN_RELAY_RESERVATION_TTL", "EDGEVPN_RELAY_BUFFER_SIZE", "EDGEVPN_NETWORK_ID",
    ]

    /// Whether Kubernetes or Docker made the variable, for a service or container that is called edgevpn: they
    /// put `..._SERVICE_HOST`, `..._PORT=tcp://...` and others into every process beside it.
    private static func isPlatforms(_ name: String) -> Bool {
        guard name.hasPrefix("EDGEVPN_") else { return false }
        let words = name.split(separator: "_").dropFirst()
        return words.contains("PORT") || words.suffix(2) == ["SERVICE", "HOST"]
            || words.first == "ENV" || words.last == "NAME"
    }
}
