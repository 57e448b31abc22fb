import Configuration

/// Translates an edgevpn command line to edgevpn-swift arguments.
package struct EdgeVPNArguments: Hashable, Sendable {
    package enum Request: Hashable, Sendable {
        /// `-g`: generate a network configuration, or with `-b` its token.
        case newNetwork(isToken: Bool, interval: Int)
        /// The translated arguments.
        case run([String])
        /// A command without an equivalent, and what to do instead.
        case unsupported(command: String, fix: String)
    }

    package private(set) var request: Request
    /// The flags that have no equivalent and are ignored.
    package private(set) var idle: [String] = []

    /// - Returns: `nil` if this is not an edgevpn command line, or if it needs no translation.
    package init?(_ arguments: [String], environment: [String: String]) {
        let given = ["EDGEVPNTOKEN", "EDGEVPNCONFIG"].contains { environment[$0]?.isEmpty == false }
        var words = arguments[...]
        let command: [String]
        switch arguments.first {
        // edgevpn's services pass no arguments and configure everything through the environment.
        case nil where given: command = ["up"]
        case "start", "api": command = ["up", "--interface", "none"]
        case "up": command = ["up"]
        // `dns` is also a command of ours, which has no such flag.
        case "dns" where arguments.contains { Self.isFlag($0) && Self.name(of: $0) == "listen" }:
            command = ["up", "--interface", "none"]
        case let first? where Self.isFlag(first) && !Self.others.contains(Self.name(of: first)):
            command = ["up"]
            words = [""] + words
        default:
            guard let first = arguments.first, let fix = Self.replacement(of: first) else {
                return nil
            }
            request = .unsupported(command: first, fix: fix)
            return
        }
        var reader = Reader(words: words.dropFirst(), command: words.first ?? "")
        reader.readAll()
        if reader.isGenerating {
            request = .newNetwork(isToken: reader.isToken, interval: reader.interval)
            return
        }
        request = .run(command + reader.result)
        idle = reader.idle
        if case .run(arguments) = request, idle.isEmpty { return nil }
    }

    private static func replacement(of command: String) -> String? {
        switch command {
        case "service-add", "sa":
            "members reach this machine's ports directly; for a port on 127.0.0.1, run "
                + "`edgevpn-swift expose PORT`"
        case "service-connect", "sc":
            "connect to the machine's name in the mesh; without root, pass --forward to "
                + "`edgevpn-swift up`"
        case "file-send", "fs", "file-receive", "fr": "use scp or rsync over the mesh"
        case "proxy":
            "run `edgevpn-swift up --exit-node NAME` to reach the Internet through a member"
        case "peergater":
            "run `edgevpn-swift invite` to admit a machine, and `revoke` to remove one"
        default: nil
        }
    }

    /// Flags of the root command itself, which do not imply `up`.
    private static let others: Set = [
        "h", "help", "help-hidden", "version", "generate-completion-script",
        "experimental-dump-help",
    ]

    fileprivate static func isFlag(_ word: String) -> Bool { word.hasPrefix("-") && word != "-" }

    fileprivate static func name(of word: String) -> String {
        String(word.drop { $0 == "-" }.prefix { $0 != "=" })
    }
}

/// edgevpn's flags (its `cmd/main.go` and `cmd/util.go`).
private enum EdgeVPNFlags {
    /// edgevpn's Boolean flags, with the equivalent arguments for on and off.
    static let switches: [String: (on: [String], off: [String])] = [
        "mdns": (["--mdns"], ["--no-mdns"]), "dht": (["--dht", "public"], ["--dht", "off"]),
        "natmap": (["--port-mapping", "auto"], ["--port-mapping", "off"]),
        "relay-service": ([], ["--relay", "off"]),
        // These are always on in edgevpn-swift.
        "dhcp": ([], []), "privkey-cache": ([], []), "holepunch": ([], []), "autorelay": ([], []),
        "natservice": ([], []), "low-profile": ([], []), "bootstrap-iface": ([], []),
        "dns-forwarder": ([], []), "enable-healthchecks": ([], []),
    ]
    /// edgevpn's flags that take a value, with their equivalents.
    static let values = ["api-listen": "--api", "dns-forward-server": "--dns-upstream"]
    /// edgevpn's Boolean flags that have no equivalent.
    static let ignoredSwitches: Set = [
        "debug", "transient-conn", "egress", "autorelay-static-only", "nat-ratelimit",
        "relay-service-network-only", "limit-enable", "peerguard", "peergate",
        "peergate-autoclean", "peergate-relaxed", "discovery-pause-when-connected",
        "disable-stale-conns-watcher",
    ]
    /// edgevpn's flags that take a value and have no equivalent.
    static let ignoredValueFlags: Set = [
        "lease-dir", "egress-announce-time", "dns-cache-size", "router", "listen-maddrs",
        "dht-announce-maddrs", "timeout", "mtu", "packet-mtu", "channel-buffer-size",
        "discovery-interval", "ledger-announce-interval", "autorelay-discovery-interval",
        "ledger-synchronization-interval", "nat-ratelimit-global", "nat-ratelimit-peer",
        "nat-ratelimit-interval", "max-connections", "ledger-state", "concurrency",
        "aliveness-healthcheck-interval", "aliveness-healthcheck-scrub-interval",
        "aliveness-healthcheck-max-interval", "libp2p-log-level", "discovery-bootstrap-peers",
        "connection-high-water", "connection-low-water", "autorelay-static-peer",
        "relay-service-acl-refresh", "relay-service-max-data", "relay-service-max-duration",
        "relay-service-max-circuits", "relay-service-reservation-ttl",
        "relay-service-buffer-size", "blacklist", "limit-file", "limit-scope",
        "limit-config-streams", "limit-config-streams-inbound", "limit-config-streams-outbound",
        "limit-config-conn", "limit-config-conn-inbound", "limit-config-conn-outbound",
        "limit-config-fd", "ownership", "ownership-ttl", "privkey-cache-dir", "static-peertable",
        "whitelist", "peergate-auth", "peergate-interval", "dht-refresh-interval",
    ]
}

private struct Reader {
    var words: ArraySlice<String>
    /// The meaning of `--listen` depends on it.
    let command: String
    var result: [String] = []
    var idle: [String] = []
    var isGenerating = false
    var isToken = false
    var interval = 360

    mutating func readAll() {
        let negotiates = words.contains("--dhcp") || words.contains("--dhcp=true")
        var address: String?
        while let word = words.popFirst() {
            guard EdgeVPNArguments.isFlag(word) else {
                result.append(word)
                continue
            }
            let name = EdgeVPNArguments.name(of: word)
            let value = word.firstIndex(of: "=").map { String(word[word.index(after: $0)...]) }
            switch name {
            case "g": isGenerating = value.flatMap(parseBoolean) ?? true
            case "b": isToken = value.flatMap(parseBoolean) ?? true
            case "key-otp-interval": interval = Int(value ?? words.popFirst() ?? "") ?? interval
            case "address" where negotiates:
                // With --dhcp, edgevpn starts negotiating at this address. edgevpn-swift does not
                // negotiate.
                _ = value ?? words.popFirst()
            case "api" where value.flatMap(parseBoolean) != nil || value == nil && !hasValue:
                if value.flatMap(parseBoolean) ?? true { address = address ?? "127.0.0.1:8080" }
            case "api-listen": address = value ?? words.popFirst()
            case "listen" where command == "api": address = value ?? words.popFirst()
            case "listen" where command == "dns":
                result += ["--dns", value ?? words.popFirst() ?? ""]
            default: read(word, name, value)
            }
        }
        if command == "api" { address = address ?? "127.0.0.1:8080" }
        if let address { result += ["--api", address] }
    }

    /// Whether the next argument is a value rather than a flag.
    private var hasValue: Bool { words.first.map { !EdgeVPNArguments.isFlag($0) } ?? false }

    private mutating func read(_ word: String, _ name: String, _ value: String?) {
        if let meaning = EdgeVPNFlags.switches[name] {
            // `--dht private` and `--no-mdns` are native edgevpn-swift flags.
            if value == nil, name == "dht", hasValue { return result.append(word) }
            let isOn = value.map(parseBoolean) ?? true
            if let isOn { result += isOn ? meaning.on : meaning.off } else { result.append(word) }
        } else if let own = EdgeVPNFlags.values[name], let value = value ?? words.popFirst() {
            result += value.split(separator: ",").flatMap { [own, String($0)] }
        } else if EdgeVPNFlags.ignoredSwitches.contains(name) {
            if value.flatMap(parseBoolean) ?? true { idle.append("--\(name)") }
        } else if EdgeVPNFlags.ignoredValueFlags.contains(name) {
            if value == nil { _ = words.popFirst() }
            idle.append("--\(name)")
        } else {
            result.append(word)
        }
    }
}
