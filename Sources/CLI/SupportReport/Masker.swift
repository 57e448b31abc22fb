import NetAddress

/// Replaces addresses and names with labels. The same value always gets the same label, and
/// addresses in one subnet get related labels, so that routes and logs can still be followed.
package struct Masker {
    /// Defaults that identify nothing and are common words in messages.
    private static let commonNames: Set<String> = ["mesh", "node", "localhost", "internal", "root"]
    /// Dotted words with these endings are files or units.
    private static let fileEndings: Set<Substring> = [
        "yaml", "yml", "json", "conf", "env", "log", "txt", "sock", "service", "target", "go", "d",
        "crt", "key", "pem", "db", "wal", "snap", "pid", "tmp", "lock", "toml", "kubeconfig",
    ]
    private static let addressCharacters = CharacterClass(CharacterClass.alphanumeric + ":.")
    private static let dottedDigits = CharacterClass(CharacterClass.digits + ".")
    private static let domainCharacters = CharacterClass(CharacterClass.alphanumeric + "-_.")
    private static let labelCharacters = CharacterClass(CharacterClass.alphanumeric + "-")

    private var names: Set<String> = []
    /// The number of each value, by the group in which it is counted.
    private var numbers: [String: [String: Int]] = [:]

    /// - Parameter names: hostnames and other words to mask. Domain names are recognized anyway.
    package init(names: [String]) {
        self.names = Set(names.map { $0.lowercased() })
    }

    package mutating func mask(_ text: String) -> String {
        // The log of a stopped node names machines that the caller cannot list.
        let mentions =
            #/member ([A-Za-z0-9-]+) \([0-9a-f]{8}\)|starting (\S+) in the mesh (\S+)|/(?:home|media)/([\w-]+)|renamed from ([A-Za-z0-9-]+)|hostname from (\S+) to ([A-Za-z0-9-]+)/#
        for match in text.matches(of: mentions) {
            let found = [match.1, match.2, match.3, match.4, match.5, match.6, match.7]
            names.formUnion(found.compactMap { $0?.lowercased() })
        }
        names.subtract(Self.commonNames)
        // Addresses come first, because a name such as `db` can also be a part of one.
        return text.replacingAroundCrashLocations { part in
            part.replacingRuns(of: Self.addressCharacters) { maskAddresses(in: $0) }
                .replacingRuns(of: Self.domainCharacters) { maskNames(in: $0) }
        }
    }

    private mutating func number(of value: String, in group: String) -> Int {
        let number = numbers[group]?[value] ?? (numbers[group]?.count ?? 0) + 1
        numbers[group, default: [:]][value] = number
        return number
    }

    // MARK: - Names

    private mutating func maskNames(in word: String) -> String {
        let labels = word.split(separator: ".")
        guard labels.count > 1, let last = labels.last, last.count > 1, last.allSatisfy(\.isLetter),
            !Self.fileEndings.contains(last)
        else { return word.replacingRuns(of: Self.labelCharacters) { maskKnownNames(in: $0) } }
        return word.replacingRuns(of: Self.labelCharacters) { label in
            let isKept = label == last && !names.contains(label.lowercased())
            return isKept || Self.commonNames.contains(label) ? label : self.label(forName: label)
        }
    }

    /// Also finds a name between hyphens, as in the datastore's `HOSTNAME-1a2b3c`.
    private mutating func maskKnownNames(in word: String) -> String {
        // udev names USB adapters after their hardware address.
        if word.utf8.count == 15, word.hasPrefix("enx") || word.hasPrefix("wlx") {
            return label(forName: word)
        }
        var rest = word.split(separator: "-", omittingEmptySubsequences: false)[...]
        var result: [String] = []
        while let first = rest.first {
            // A DNS label has at most 32 parts.
            let candidates = rest.prefix(32).indices.reversed().lazy.map { [rest] in rest[...$0] }
            let name = candidates.first { names.contains($0.joined(separator: "-").lowercased()) }
            result.append(name.map { label(forName: $0.joined(separator: "-")) } ?? String(first))
            rest = rest.dropFirst(name?.count ?? 1)
        }
        return result.joined(separator: "-")
    }

    private mutating func label(forName name: String) -> String {
        "<name\(number(of: name.lowercased(), in: "name"))>"
    }

    // MARK: - Addresses

    private mutating func maskAddresses(in word: String) -> String {
        let groups = word.split(separator: ":", omittingEmptySubsequences: false)
        guard groups.count > 2 else { return maskIPv4(in: word) }
        // An address can have a name before it, and a port or punctuation after it.
        for (leading, trailing) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let inner = groups.dropFirst(leading).dropLast(trailing)
            let text = inner.joined(separator: ":")
            let period = text.hasSuffix(".") ? "." : ""
            guard let label = label(forColonAddress: String(text.dropLast(period.count))) else {
                continue
            }
            let (before, after) = (groups.prefix(leading), groups.suffix(trailing))
            return
                (before.map { maskIPv4(in: String($0)) } + [label + period]
                + after.map { maskIPv4(in: String($0)) }).joined(separator: ":")
        }
        return maskIPv4(in: word)
    }

    /// `nil` unless `text` is an IPv6 address or a hardware address.
    private mutating func label(forColonAddress text: String) -> String? {
        if let address = IPAddress(text) { return label(for: address) ?? text }
        let bytes = text.split(separator: ":").map { $0.count == 2 ? UInt8($0, radix: 16) : nil }
        guard bytes.count == 6, !bytes.contains(nil) else { return nil }
        return "<mac\(number(of: text.lowercased(), in: "mac"))>"
    }

    private mutating func maskIPv4(in word: String) -> String {
        word.replacingRuns(of: Self.dottedDigits) { run in
            let parts = run.split(separator: ".")
            let text = parts.prefix(4).joined(separator: ".")
            guard parts.count >= 4, let label = IPAddress(text).flatMap({ label(for: $0) }) else {
                return run
            }
            return run.replacing(text, with: label, maxReplacements: 1)
        }
    }

    /// Returns `<KIND SUBNET.HOST>` for the address's /24 or /64; `nil` if it identifies nothing.
    private mutating func label(for address: IPAddress) -> String? {
        let address = address.unmapped
        let bytes = address.bytes
        guard !address.isLoopback, !address.isMulticast, bytes.first != 255,
            bytes.dropFirst().contains(where: { $0 != 0 })
        else { return nil }
        let isPrivate = address.isInternal
        let scope = address.isLinkLocal ? "link" : isPrivate ? "private" : "public"
        let kind = "\(scope)\(address.isIPv4 ? 4 : 6)"
        let length = address.isIPv4 ? 3 : 8
        let subnet = "\(kind):\(number(of: "\(bytes.prefix(length))", in: kind))"
        let isNetwork = bytes.dropFirst(length).allSatisfy { $0 == 0 }
        return "<\(subnet).\(isNetwork ? 0 : number(of: "\(address)", in: subnet))>"
    }
}
