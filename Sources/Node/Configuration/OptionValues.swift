import ClusterModel
import Cryptography
import MeshNode
import NetAddress

// Parsers for option values. Each returns `nil` for invalid input.

/// Parses a boolean as YAML or Go spells it, ignoring case.
package func parseBoolean(_ text: String) -> Bool? {
    switch text.lowercased() {
    case "on", "yes", "true", "t", "1": true
    case "off", "no", "false", "f", "0": false
    default: nil
    }
}

/// Returns the enum case named `text`.
func named<Choice: CaseIterable>(_ text: String, among choices: Choice.Type) -> Choice? {
    choices.allCases.first { "\($0)" == text }
}

/// Parses `off`, `unlimited`, or bits per second: `500k`, `10M`, `1G`. The minimum is 64k, so that
/// a relayed tunnel is usable.
func relayBudget(_ text: String) -> RelayBudget? {
    switch text {
    case "off": return .off
    case "unlimited": return .unlimited
    default:
        let units: [Character: UInt64] = ["k": 1_000, "M": 1_000_000, "G": 1_000_000_000]
        let unit = text.last.flatMap { units[$0] }
        guard let number = UInt64(unit == nil ? text : String(text.dropLast())),
            case let (bits, overflows) = number.multipliedReportingOverflow(by: unit ?? 1),
            !overflows, bits >= 64_000
        else { return nil }
        return .limited(bytesPerSecond: bits / 8)
    }
}

/// The name of a network interface, or `none`.
func interfaceName(_ text: String) -> String? {
    let allowed = text.utf8.allSatisfy { byte in
        isLabelCharacter(Character(Unicode.Scalar(byte)))
            || (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains(byte)
            || byte == UInt8(ascii: ".") || byte == UInt8(ascii: "_")
    }
    // IFNAMSIZ is 16 with the terminating zero (netdevice(7)).
    let fits = (1...15).contains(text.utf8.count)
    return allowed && fits && text != "." && text != ".." ? text : nil
}

extension [DatastoreKind] {
    /// `etcd, k3s or exec:/PATH`.
    var choices: String {
        let choices = map { $0.takesPath ? "\($0.choice):/PATH" : $0.choice + $0.remark }
        let last = choices.suffix(2).joined(separator: " or ")
        return (choices.dropLast(2) + [last]).joined(separator: ", ")
    }
}

func nonEmpty(_ text: String) -> String? { text.isEmpty ? nil : text }

/// The maximum number of packet threads, more than any NIC can keep busy.
package let shardLimit = 16

/// Parses a number of packet threads; 0 means automatic.
package func shardCount(_ text: String) -> Int? {
    guard text.utf8.allSatisfy({ (48...57).contains($0) }), let number = Int(text),
        number <= shardLimit
    else { return nil }
    return number
}

/// Parses the name of a cipher library; `.some(nil)` selects the fastest.
package func cipherLibrary(_ text: String) -> CipherLibrary?? {
    text == "auto" ? .some(nil) : CipherLibrary(rawValue: text).map { $0 }
}

/// The values that ``cipherLibrary(_:)`` accepts.
package let cipherLibraryChoices = "auto, ipsec-mb, boringssl or libsodium"

func absolutePath(_ text: String) -> String? {
    text.hasPrefix("/") && !text.utf8.contains(0) ? text : nil
}

func port(_ text: String) -> UInt16? {
    guard text.utf8.allSatisfy({ (48...57).contains($0) }), let number = UInt16(text), number > 0
    else { return nil }
    return number
}

func isLabelCharacter(_ character: Character) -> Bool {
    ("a"..."z").contains(character) || ("0"..."9").contains(character) || character == "-"
}

/// A DNS label (RFC 1123 section 2.1): letters, digits and inner hyphens, at most 63.
func hostLabel(_ text: String) -> String? {
    let label = text.lowercased()
    let fits = (1...63).contains(label.utf8.count) && label.allSatisfy(isLabelCharacter)
    return fits && !label.hasPrefix("-") && !label.hasSuffix("-") ? label : nil
}

/// Parses a domain name of at most 253 characters, and drops a trailing dot.
func domainName(_ text: String) -> String? {
    let name = text.hasSuffix(".") ? String(text.dropLast()) : text
    let labels = name.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
    let parsed = labels.compactMap(hostLabel)
    guard name.utf8.count <= 253, parsed.count == labels.count else { return nil }
    return parsed.joined(separator: ".")
}

func hostAndPort(_ text: String) -> HostAndPort? {
    guard let (host, port) = splitHostPort(text) else { return nil }
    if IPAddress(host) != nil { return HostAndPort(host: host, port: port) }
    // A name of only digits and dots is a mistyped IP address.
    guard let name = domainName(host), !name.allSatisfy({ $0.isNumber || $0 == "." }) else {
        return nil
    }
    return HostAndPort(host: name, port: port)
}

/// Parses `HOST:PORT`, unless the host is an address that no other machine could send to.
func reachableEndpoint(_ text: String) -> HostAndPort? {
    guard let endpoint = hostAndPort(text) else { return nil }
    guard let ip = IPAddress(endpoint.host) else { return endpoint }
    return ip.isUnspecified || ip.isLoopback || ip.isMulticast || ip.isLinkLocal ? nil : endpoint
}

/// Parses a mesh IPv4 address with an optional prefix length for the address range.
func overlayAddress(_ text: String) -> (address: IPAddress, length: Int?)? {
    let parts = text.split(separator: "/", omittingEmptySubsequences: false)
    guard let first = parts.first, let address = IPAddress(String(first)), address.isIPv4,
        !address.isLoopback, !address.isMulticast, !address.isUnspecified,
        let prefix = IPPrefix(text)
    else { return nil }
    if parts.count == 1 { return (address, nil) }
    guard (8...28).contains(prefix.length) else { return nil }
    return (address, prefix.length)
}

func dnsListen(_ text: String) -> DNSListen? {
    switch text {
    case "on": .overlay
    case "off": .off
    default: listenAddress(text).map { .address($0) }
    }
}

/// `ADDRESS[:PORT]`, or `tls://ADDRESS[:PORT][#NAME]` (port 853, RFC 7858 section 3.1).
func upstream(_ text: String) -> DNSUpstream? {
    let scheme = "tls://"
    guard text.hasPrefix(scheme) else {
        return socketAddress(text, port: 53).map { DNSUpstream(address: $0) }
    }
    let parts = text.dropFirst(scheme.count).split(
        separator: "#", maxSplits: 1, omittingEmptySubsequences: false)
    let name = parts.count == 2 ? domainName(String(parts[1])) : ""
    guard let name, let address = socketAddress(String(parts[0]), port: 853) else { return nil }
    return DNSUpstream(address: address, tlsName: name)
}

func socketAddress(_ text: String, port: UInt16) -> SocketAddress? {
    IPAddress(text).map { SocketAddress(ip: $0, port: port) } ?? SocketAddress(text)
}

/// Parses a subnet that can be advertised.
func offeredNetwork(_ text: String) -> IPPrefix? {
    IPPrefix(text).flatMap { RouteRules.unconditionalRejection(of: $0) == nil ? $0 : nil }
}

/// Parses `off`, `all`, or a prefix.
func acceptedNetworks(_ text: String) -> [IPPrefix]? {
    switch text {
    case "off": []
    case "all": ["0.0.0.0/0", "::/0"].compactMap { IPPrefix($0) }
    default: IPPrefix(text).map { [$0] }
    }
}

func resolverRoute(_ text: String) -> DNSRoute? {
    let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.count == 2, let suffix = domainName(String(parts[0])) else { return nil }
    return upstream(String(parts[1])).map { DNSRoute(suffix: suffix, upstream: $0) }
}

/// Parses a DNS server in an advertised subnet. It is queried over plain DNS.
func networkResolver(_ text: String) -> NetworkResolver? {
    guard let route = resolverRoute(text), route.upstream.tlsName == nil else { return nil }
    return NetworkResolver(suffix: route.suffix, server: route.upstream.address)
}

/// Parses octal permission bits that let the owner read and write.
func socketMode(_ text: String) -> UInt32? {
    let digits = text.hasPrefix("0o") ? text.dropFirst(2) : text[...]
    guard digits.allSatisfy(\.isNumber), let mode = UInt32(digits, radix: 8), mode <= 0o777,
        mode & 0o600 == 0o600
    else { return nil }
    return mode
}

/// Whether `text` contains a token of this project or of edgevpn, whose tokens are base64 of a file
/// that starts with `otp:`.
package func mayHoldToken(_ text: String) -> Bool {
    let isLong = text.split(whereSeparator: \.isWhitespace).contains { $0.utf8.count >= 64 }
    return isLong && (text.contains(NetworkToken.prefix) || text.contains("b3RwO"))
}

/// Replaces the password in `[SCHEME://]USER:PASSWORD@HOST`.
package func withoutPassword(_ text: String) -> String {
    let bytes = text.utf8
    guard let end = bytes.lastIndex(of: UInt8(ascii: "@")) else { return text }
    let start = bytes[..<end].firstRange(of: "://".utf8)?.upperBound ?? bytes.startIndex
    guard let colon = bytes[start..<end].firstIndex(of: UInt8(ascii: ":")) else { return text }
    return String(decoding: bytes[...colon], as: UTF8.self) + "***"
        + String(decoding: bytes[end...], as: UTF8.self)
}

/// Quotes user input for a message, truncated to one line and without control characters or tokens.
package func quoted(_ text: String) -> String {
    guard !mayHoldToken(text) else { return "\(RedactedText(text))" }
    let text = withoutPassword(text)
    let shown = text.unicodeScalars.prefix(60).map { scalar in
        scalar.properties.generalCategory == .control ? "?" : String(scalar)
    }
    return "\"\(shown.joined())\(text.unicodeScalars.count > 60 ? "..." : "")\""
}
