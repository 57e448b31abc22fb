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

    /// Extracts the critical settings from configuration files, given in K3s' load order. A later
    /// file wins unless it appends to a list (`key+:`). Only top-level keys count, and lists are
    /// returned in flow style.
    package static func criticalSettings(inFiles texts: [String]) -> [String] {
        criticalValues(inFiles: texts).sorted { $0.key < $1.key }
            .map { "\($0.key): \(line(of: $0.value))" }
    }

    /// Returns the settings that a founder certifies: the operator's, plus a default flannel
    /// backend.
    ///
    /// - Parameter routesPods: whether every node supports pod routes.
    package static func foundingSettings(inFiles texts: [String], routesPods: Bool) -> [String] {
        // `host-gw` fails to start with an address other than its interface's.
        let usesOwnAddress =
            criticalValues(inFiles: texts)["flannel-external-ip", default: ["false"]] == ["false"]
        return criticalSettings(
            inFiles: (routesPods && usesOwnAddress ? [routingBackend] : []) + texts)
    }

    /// Returns the settings that a server must use: the certified ones, unless the operator has
    /// switched the cluster between VXLAN and routes. Pod networks are the same with both.
    ///
    /// - Parameter later: the files loaded after the drop-in, whose overrides are deliberate.
    package static func activeSettings(certified: [String], later: [String]) -> [String] {
        let key = "flannel-backend"
        let founded = criticalValues(inFiles: certified)[key] ?? ["vxlan"]
        guard let wanted = criticalValues(inFiles: later)[key],
            [founded, wanted].allSatisfy([["vxlan"], ["host-gw"]].contains)
        else { return certified }
        return criticalSettings(inFiles: certified + ["\(key): \(line(of: wanted))"])
    }

    /// Returns the first key whose effective value differs from the certified one, or `nil`. An
    /// operator may change `disable` later, except for `servicelb`, which K3s compares between
    /// servers.
    ///
    /// - Parameter texts: all files in K3s' load order, including the drop-in.
    package static func mismatchedKey(inFiles texts: [String], certified settings: [String])
        -> String?
    {
        let found = criticalValues(inFiles: texts)
        let wanted = criticalValues(inFiles: [settings.joined(separator: "\n")])
        return Set(found.keys).union(wanted.keys).sorted().first { key in
            guard key == "disable" else { return found[key] != wanted[key] }
            let isDisabled = [found, wanted].map { ($0[key] ?? []).contains("servicelb") }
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

    // MARK: - Parsing

    /// Keys that accept several values, including as one comma-separated string.
    private static let listKeys: Set<String> = [
        "cluster-cidr", "service-cidr", "cluster-dns", "disable",
    ]

    /// The items of each key; a scalar is one item. An empty value, as in `disable: []`, clears the
    /// values from earlier files.
    private static func criticalValues(inFiles texts: [String]) -> [String: [String]] {
        values(of: criticalKeys, inFiles: texts)
    }

    /// Returns the items that K3s reads for a key, or `nil` if there are none.
    package static func items(of key: String, inFiles texts: [String]) -> [String]? {
        values(of: [key], inFiles: texts)[key]
    }

    private static func values(of keys: Set<String>, inFiles texts: [String]) -> [String: [String]]
    {
        var values: [String: [String]] = [:]
        for text in texts {
            for (key, written) in topLevel(of: text) {
                let adds = key.hasSuffix("+")
                let name = adds ? String(key.dropLast()) : key
                guard keys.contains(name) else { continue }
                let items =
                    listKeys.contains(name)
                    ? written.flatMap { $0.split(separator: ",").map { String(trimmed($0)) } }
                    : written
                let known = adds ? values[name] ?? [] : []
                let all = known + items.filter { !known.contains($0) }
                values[name] = all.isEmpty ? nil : all
            }
        }
        return values
    }

    /// Keys and items in the order of the file.
    static func topLevel(of text: String) -> [(key: String, items: [String])] {
        var entries: [(key: String, items: [String])] = []
        for line in text.split(whereSeparator: { $0.isNewline }) where !line.hasPrefix("#") {
            let stripped = trimmed(line)
            if stripped.hasPrefix("- ") {
                if let last = entries.indices.last {
                    entries[last].items.append(scalar(stripped.dropFirst(2)))
                }
                continue
            }
            guard line.first != " ", let colon = line.firstIndex(of: ":") else {
                // Skip nested content that is not a list item of the last key.
                continue
            }
            let value = trimmed(line[line.index(after: colon)...])
            entries.append((scalar(line[..<colon]), items(of: value)))
        }
        return entries
    }

    private static func items(of value: Substring) -> [String] {
        let value = withoutComment(value)
        if value.hasPrefix("["), value.hasSuffix("]") {
            // A quoted string may contain commas, but none of these values contains quotes.
            return value.dropFirst().dropLast().filter { $0 != "'" && $0 != "\"" }
                .split(separator: ",").map { String(trimmed($0)) }.filter { !$0.isEmpty }
        }
        let item = scalar(value)
        return ["", "~", "null"].contains(item) ? [] : [item]
    }

    private static func line(of items: [String]) -> String {
        items.count == 1 ? items[0] : "[" + items.joined(separator: ", ") + "]"
    }

    /// Strips quotes and a trailing comment.
    private static func scalar(_ text: some StringProtocol) -> String {
        let value = trimmed(text)
        for quote in ["'", "\""] where value.count > 1 && value.hasPrefix(quote) {
            if let end = value.dropFirst().firstIndex(of: Character(quote)) {
                return String(value[value.index(after: value.startIndex)..<end])
            }
        }
        return String(withoutComment(value))
    }

    private static func withoutComment(_ value: Substring) -> Substring {
        if value.hasPrefix("#") { return "" }
        return trimmed(value.firstRange(of: " #").map { value[..<$0.lowerBound] } ?? value)
    }

    private static func trimmed(_ text: some StringProtocol) -> Substring {
        var text = Substring(text)
        while text.first == " " || text.first == "\t" { text = text.dropFirst() }
        while text.last == " " || text.last == "\t" { text = text.dropLast() }
        return text
    }
}
