import Cryptography
import MeshBase
import NetAddress

/// Parses a WireGuard configuration line by line and collects its errors.
struct TunnelConfigurationParser {
    /// The settings of one section, with their line numbers.
    struct Section {
        var line: Int
        var privateKey: StaticPrivateKey?
        var listenPort: UInt16?
        var firewallMark: UInt32?
        var addresses: [InterfaceAddress] = []
        var mtu: Int?
        var routing = TunnelRouting.automatic
        var nameServers: [IPAddress] = []
        var searchDomains: [String] = []
        var hooks = TunnelHooks()
        var publicKey: StaticPublicKey?
        var presharedKey: SecretBytes?
        var allowedIPs: [IPPrefix] = []
        var endpoint: HostAndPort?
        var persistentKeepalive: Duration?
        /// Keys seen so far, in lower case, with their lines.
        var seen: [String: Int] = [:]
    }

    private enum Place { case nowhere, interface, peer, unknown }

    private let path: String
    private var problems: [ConfigError] = []
    private var location = Place.nowhere
    private var interface: Section?
    private(set) var peers: [Section] = []
    private var lastLine = 1

    init(path: String) {
        self.path = path
    }

    mutating func read(_ bytes: ArraySlice<UInt8>, number: Int) {
        lastLine = number
        // A comment may be in any encoding.
        let code = bytes.prefix { $0 != UInt8(ascii: "#") }
        guard let line = String(validating: code, as: UTF8.self), !code.contains(0) else {
            addError(number, "the line is not UTF-8 text", fix: "save the file as UTF-8")
            return
        }
        let content = line[...].trimmed
        if content.isEmpty || content.hasPrefix(";") { return }
        if content.hasPrefix("[") {
            begin(content, number)
        } else {
            readPair(content, number)
        }
    }

    private mutating func begin(_ header: Substring, _ number: Int) {
        switch header.lowercased() {
        case "[interface]":
            location = .interface
            interface = interface ?? Section(line: number)
        case "[peer]":
            guard peers.count < TunnelConfiguration.peerLimit else {
                addError(
                    number, "more than \(TunnelConfiguration.peerLimit) peers",
                    fix: "split them over several tunnels")
                location = .unknown
                return
            }
            location = .peer
            peers.append(Section(line: number))
        default:
            addError(
                number, "unknown section \(quoted(header))", fix: "use [Interface] or [Peer]")
            location = .unknown
        }
    }

    private mutating func readPair(_ content: Substring, _ number: Int) {
        guard let equals = content.firstIndex(of: "=") else {
            addError(number, "invalid syntax", fix: "use KEY = VALUE")
            return
        }
        let key = content[..<equals].trimmed
        let value = content[content.index(after: equals)...].trimmed
        let name = key.lowercased()
        switch location {
        case .nowhere:
            addError(
                number, "\(quoted(key)) appears before the first section",
                fix: "begin the file with [Interface]")
        case .unknown: break
        case .interface:
            guard var section = interface else { return }
            let setter = TunnelConfigurationParser.interfaceKeys[name]
            set(setter, key, value, in: &section, number, others: Self.interfaceKeyNames)
            interface = section
        case .peer:
            guard var section = peers.popLast() else { return }
            let setter = TunnelConfigurationParser.peerKeys[name]
            set(setter, key, value, in: &section, number, others: Self.peerKeyNames)
            peers.append(section)
        }
    }

    private mutating func set(
        _ setter: Setter?, _ key: Substring, _ value: Substring, in section: inout Section,
        _ number: Int, others: String
    ) {
        guard let setter else {
            addError(
                number, "unknown key \(quoted(key)) in this section",
                fix: "remove the line; valid keys are \(others)")
            return
        }
        // For a repeated setting, the last value wins and lists accumulate.
        section.seen[key.lowercased()] = number
        do throws(ValueError) {
            try setter.apply(value, &section)
        } catch {
            let shown = setter.isSecret ? "the value" : quoted(value)
            addError(number, "\(key): \(shown) is not \(error.expected)", fix: error.fix)
        }
    }

    private mutating func addError(_ line: Int, _ message: String, fix: String) {
        // A file in another format would fill the screen with errors.
        guard problems.count < 100 else { return }
        problems.append(ConfigError(path: path, line: line, message: message, fix: fix))
    }
}

// MARK: - Keys

extension TunnelConfigurationParser {
    /// Describes the expected value after a parse error.
    private struct ValueError: Error {
        var expected: String
        var fix: String
    }

    private struct Setter {
        var isSecret = false
        /// Stores the value, or throws what was expected.
        var apply: @Sendable (Substring, inout Section) throws(ValueError) -> Void
    }

    private static let keyFormat = ValueError(
        expected: "a 32-byte key in base64", fix: "paste the 44 characters that wg prints")
    private static let interfaceKeyNames =
        "PrivateKey, ListenPort, Address, MTU, DNS, Table, FwMark, PreUp, PostUp, PreDown, PostDown, "
        + "SaveConfig"
    private static let peerKeyNames =
        "PublicKey, PresharedKey, AllowedIPs, Endpoint, PersistentKeepalive"

    private static let interfaceKeys: [String: Setter] = [
        "privatekey": Setter(isSecret: true) { value, section throws(ValueError) in
            guard let secret = secretKey(value) else { throw keyFormat }
            section.privateKey = StaticPrivateKey(secret)
        },
        "listenport": Setter { value, section throws(ValueError) in
            guard let port = decimal(value).flatMap({ UInt16(exactly: $0) }) else {
                throw ValueError(expected: "a port", fix: "use a number from 0 to 65535")
            }
            section.listenPort = port
        },
        "fwmark": Setter { value, section throws(ValueError) in
            guard let mark = value == "off" ? 0 : number32(value) else {
                throw ValueError(
                    expected: "a firewall mark", fix: "use a 32-bit number such as 0x1234, or off"
                )
            }
            section.firewallMark = mark
        },
        "mtu": Setter { value, section throws(ValueError) in
            guard let mtu = decimal(value), mtu == 0 || (576...65_535).contains(mtu) else {
                throw ValueError(expected: "an MTU", fix: "use a number from 576 to 65535")
            }
            section.mtu = mtu == 0 ? nil : mtu
        },
        "dns": Setter { value, section throws(ValueError) in
            for item in items(value) {
                if let address = IPAddress(String(item)) {
                    section.nameServers.append(address)
                } else if isHost(String(item)) {
                    section.searchDomains.append(String(item))
                } else {
                    throw ValueError(
                        expected: "a list of DNS servers and domains",
                        fix: "use a comma-separated list of addresses and domains")
                }
            }
        },
        "table": Setter { value, section throws(ValueError) in
            switch value.lowercased() {
            case "", "auto": section.routing = .automatic
            case "off": section.routing = .off
            case "main": section.routing = .table(254)
            default:
                guard let table = number32(value), table > 0 else {
                    throw ValueError(
                        expected: "a routing table", fix: "use a table number, auto or off")
                }
                section.routing = .table(table)
            }
        },
        "preup": Setter { value, section in add(value, to: &section.hooks.preUp) },
        "postup": Setter { value, section in add(value, to: &section.hooks.postUp) },
        "predown": Setter { value, section in add(value, to: &section.hooks.preDown) },
        "postdown": Setter { value, section in add(value, to: &section.hooks.postDown) },
        // Nothing but the file changes this tunnel, so there is nothing to save.
        "saveconfig": Setter { _, _ in },
        // The Android app writes these keys. Here, all applications use the tunnel.
        "includedapplications": Setter { _, _ in },
        "excludedapplications": Setter { _, _ in },
        "address": Setter { value, section throws(ValueError) in
            for item in items(value) {
                guard let address = interfaceAddress(item) else {
                    throw ValueError(
                        expected: "a list of addresses", fix: "use ADDRESS/LENGTH, ADDRESS/LENGTH"
                    )
                }
                if !section.addresses.contains(address) { section.addresses.append(address) }
            }
        },
    ]

    private static let peerKeys: [String: Setter] = [
        // Treated as secret, because users sometimes paste the private key here.
        "publickey": Setter(isSecret: true) { value, section throws(ValueError) in
            guard let bytes = [UInt8](base64: value), let key = Bytes32(bytes) else {
                throw keyFormat
            }
            section.publicKey = StaticPublicKey(key)
        },
        "presharedkey": Setter(isSecret: true) { value, section throws(ValueError) in
            if value.isEmpty { return }
            guard let secret = secretKey(value) else { throw keyFormat }
            // wg(8) writes all zeros for no key.
            let isZero = secret.withBytes { bytes in (0..<32).allSatisfy { bytes[$0] == 0 } }
            section.presharedKey = isZero ? nil : secret
        },
        "allowedips": Setter { value, section throws(ValueError) in
            for item in items(value) {
                guard let prefix = IPPrefix(String(item)) ?? netmaskPrefix(item) else {
                    throw ValueError(
                        expected: "a list of prefixes",
                        fix: "use ADDRESS/LENGTH, ADDRESS/LENGTH")
                }
                section.allowedIPs.append(prefix)
            }
        },
        "endpoint": Setter { value, section throws(ValueError) in
            guard let (host, port) = splitHostPort(String(value)), isHost(host) else {
                throw ValueError(
                    expected: "a host and port", fix: "use HOST:PORT, or [ADDRESS]:PORT for IPv6")
            }
            section.endpoint = HostAndPort(host: host, port: port)
        },
        "persistentkeepalive": Setter { value, section throws(ValueError) in
            guard let seconds = value == "off" ? 0 : decimal(value), seconds <= 65_535 else {
                throw ValueError(
                    expected: "an interval", fix: "use 1 to 65535 seconds, or off")
            }
            section.persistentKeepalive = seconds == 0 ? nil : .seconds(seconds)
        },
    ]
}

// MARK: - Validation

extension TunnelConfigurationParser {
    /// Runs the checks that span several lines, and returns the configuration if it is valid.
    consuming func finish() throws(ConfigErrors) -> TunnelConfiguration {
        checkInterface()
        checkPeers()
        guard problems.isEmpty, let interface else {
            throw ConfigErrors(problems.sorted { ($0.line ?? 0) < ($1.line ?? 0) })
        }
        return TunnelConfiguration(
            privateKey: interface.privateKey ?? TunnelConfiguration.noPrivateKey,
            listenPort: interface.listenPort ?? 0,
            firewallMark: interface.firewallMark ?? 0, addresses: interface.addresses,
            mtu: interface.mtu, routing: interface.routing, nameServers: interface.nameServers,
            searchDomains: interface.searchDomains, hooks: interface.hooks, peers: mergedPeers)
    }

    private mutating func checkInterface() {
        guard let interface else {
            addError(
                lastLine, "the [Interface] section is missing",
                fix: "add [Interface] with a PrivateKey")
            return
        }
        // wg-quick(8) can load the key from a file with `PostUp = wg set %i private-key FILE`.
        let isSetLater = interface.hooks.postUp.contains { $0.contains("private-key") }
        if interface.seen["privatekey"] == nil, !isSetLater {
            addError(
                interface.line, "[Interface] has no PrivateKey", fix: "add PrivateKey = KEY")
        }
        if let mtu = interface.mtu, mtu < 1280, let line = interface.seen["mtu"],
            interface.addresses.contains(where: { !$0.ip.isIPv4 })
        {
            addError(
                line, "an IPv6 address needs an MTU of at least 1280", fix: "set MTU = 1280")
        }
    }

    private mutating func checkPeers() {
        for peer in peers {
            guard let key = peer.publicKey else {
                if peer.seen["publickey"] == nil {
                    addError(peer.line, "[Peer] has no PublicKey", fix: "add PublicKey = KEY")
                }
                continue
            }
            if key == interface?.privateKey?.publicKey {
                addError(
                    peer.seen["publickey"] ?? peer.line, "this is the interface's own public key",
                    fix: "use the peer's public key")
            }
        }
    }
}
