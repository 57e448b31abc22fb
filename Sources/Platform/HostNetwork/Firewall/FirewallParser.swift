import LinuxIO
import MeshBase
import NetAddress

extension HostFirewall {
    /// Adds the chains in the output of `nft -a list ruleset`.
    ///
    /// - Parameter skipped: tables, as `FAMILY NAME`, that were read through iptables.
    /// - Parameter listMap: returns the output of `nft list map` for a family, a table and a name.
    package mutating func read(
        nftables text: String, except skipped: Set<String> = [],
        listMap: ([String]) -> String? = { _ in nil }
    ) {
        var (family, table) = ("", "")
        var chain: FirewallChain?
        // nft lists the named maps of a table before its chains.
        var maps: [String: String] = [:]
        var map: String?
        for line in text.split(separator: "\n") {
            let words = Self.words(in: line)
            switch words.first {
            case "map" where words.count >= 2: map = words[1]
            case "table" where words.count >= 3:
                (family, table) = (words[1], words[2])
                maps = [:]
            case "chain" where words.count >= 3:
                guard ["inet", "ip", "ip6"].contains(family), !NFTable.isOwn(table),
                    !skipped.contains("\(family) \(table)")
                else { continue }
                chain = FirewallChain(table: .nftables(family: family, name: table), name: words[1])
            case "}":
                if let chain { add(chain) }
                chain = nil
                map = nil
            case "type":
                // A map with several keys, such as kube-proxy's, is large and cannot be traced.
                if let map, words.dropFirst(2) == [":", "verdict"] {
                    maps["@" + map] = listMap([family, table, map]).map(Self.elements)
                }
                if words.count >= 4, words[1] == "filter" { chain?.hook = words[3] }
                chain?.dropsByDefault = words.contains("drop;")
            default:
                guard let name = chain?.name, let handle = words.last,
                    words.dropLast().suffix(2) == ["#", "handle"]
                else { continue }
                let deletion = ["nft", "delete", "rule", family, table, name, "handle", handle]
                chain?.rules += Self.expandingMap(words.dropLast(3), named: maps).map {
                    FirewallRule(nftables: $0, deletion: deletion)
                }
            }
        }
    }

    /// Adds the chains in the output of `PROGRAM -t TABLE -S`.
    package mutating func read(iptables text: String, program: String, table: String = "filter") {
        var chains: [String: FirewallChain] = [:]
        for line in text.split(separator: "\n") {
            let words = Self.words(in: line)
            guard words.count >= 2 else { continue }
            let name = words[1]
            if chains[name] == nil {
                chains[name] = FirewallChain(
                    table: .iptables(program: program, name: table), name: name)
            }
            if words[0] == "-P" {
                chains[name]?.hook = name.lowercased()
                chains[name]?.dropsByDefault = words.last == "DROP"
            } else if words[0] == "-A" {
                let deletion = [program, "-w", "-t", table, "-D"] + words.dropFirst().map(unquoted)
                chains[name]?.rules.append(FirewallRule(iptables: words, deletion: deletion))
            }
        }
        for chain in chains.values.sorted(by: { $0.name < $1.name }) { add(chain) }
    }

    /// Returns `{ a : accept, b : drop }` from the listing of a map.
    private static func elements(in listing: String) -> String {
        guard let mark = listing.firstRange(of: "elements = ") else { return "{}" }
        let list = listing[mark.upperBound...].prefix { $0 != "}" }
        return list.split(whereSeparator: \.isWhitespace).joined(separator: " ") + " }"
    }

    /// Splits at spaces outside of quotes and braces.
    private static func words(in line: Substring) -> [String] {
        var words: [String] = []
        var word = ""
        var (isQuoted, isInSet) = (false, false)
        for character in line.unicodeScalars {
            if character == "\"" { isQuoted.toggle() }
            if !isQuoted, "{}".unicodeScalars.contains(character) { isInSet = character == "{" }
            if isQuoted || isInSet || !character.properties.isWhitespace {
                word.unicodeScalars.append(character)
            } else if !word.isEmpty {
                words.append(word)
                word = ""
            }
        }
        return word.isEmpty ? words : words + [word]
    }

    /// Turns `KEY vmap { a : accept, b : drop }` or `KEY vmap @NAME` into one rule for each entry.
    private static func expandingMap(_ words: ArraySlice<String>, named maps: [String: String])
        -> [[String]]
    {
        guard let index = words.firstIndex(of: "vmap"),
            let map = words[index...].dropFirst().first.map({ maps[$0] ?? $0 }), map.hasPrefix("{")
        else { return [Array(words)] }
        return members(of: map).map { entry in
            Array(words[..<index]) + Self.words(in: entry[...]).filter { $0 != ":" }
        }
    }
}

private func unquoted(_ word: String) -> String { word.escaping(["\"": ""]) }

/// The values in `a`, `a,b` or `{ a, b }`.
private func members(of word: String) -> [String] {
    word.filter { !"{}\"".contains($0) }.split(separator: ",").map {
        $0.split(separator: " ").joined(separator: " ")
    }
}

extension Condition {
    /// Builds the condition for a field, named as in nftables.
    fileprivate init(_ field: String, _ value: String, isNegated: Bool) {
        let values = members(of: value)
        let networks = values.compactMap { IPPrefix($0) }
        let ports = values.compactMap { UInt16($0) }
        let condition: Condition =
            switch field {
            case _ where value.hasPrefix("@"): .unknown
            case "iif", "iifname": .input(values)
            case "oif", "oifname": .output(values)
            case "saddr" where networks.count == values.count: .source(networks)
            case "daddr" where networks.count == values.count: .destination(networks)
            case "state": .states(Set(values.map { $0.lowercased() }))
            case "nfproto": IPFamily(rawValue: value).map { .family($0) } ?? .unknown
            case "l4proto", "protocol", "nexthdr": .transport(values)
            case "dst-type" where value == "MULTICAST":
                .destination(prefixes("224.0.0.0/4 ff00::/8"))
            case "dst-type" where value == "LOCAL": .toHost
            case "dport" where ports.count == values.count: .port(ports)
            case "sport" where ports.count == values.count: .sourcePort(ports)
            case "status", "mark": .never
            default: .unknown
            }
        self = isNegated ? .not(condition) : condition
    }
}

extension FirewallRule {
    fileprivate init(nftables words: [String], deletion: [String]) {
        self.init(text: words.joined(separator: " "), deletion: deletion)
        var rest = words[...]
        while let word = rest.popFirst() {
            switch word {
            case "meta", "ct", "ip", "ip6", "th", "counter", "log": continue
            case "packets", "bytes", "prefix", "level": _ = rest.popFirst()
            case "tcp", "udp", "icmp", "icmpv6", "igmp": conditions.append(.transport([word]))
            case "comment": comment = unquoted(rest.popFirst() ?? "")
            case "accept": verdict = .accept
            case "return": verdict = .return
            case "vmap", "queue":
                verdict = .unknown
                rest = rest.drop { $0 != "comment" }
            case "jump": verdict = rest.popFirst().map { .jump($0) }
            case "goto": verdict = rest.popFirst().map { .goto($0) }
            case "drop", "reject":
                verdict = .drop
                rest = rest.drop { $0 != "comment" }
            case "iif", "iifname", "oif", "oifname", "saddr", "daddr", "state", "status", "mark",
                "nfproto", "l4proto", "protocol", "nexthdr", "dport", "sport":
                let isNegated = rest.first == "!="
                if isNegated { _ = rest.popFirst() }
                // The field may be the key of a map, or a part of a concatenation.
                let value = rest.first == "vmap" || rest.first == "." ? "@" : rest.popFirst() ?? ""
                conditions.append(Condition(word, value, isNegated: isNegated))
            default: conditions.append(.unknown)
            }
        }
    }

    private static let iptablesFields: [String: String] = [
        "-i": "iifname", "-o": "oifname", "-s": "saddr", "-d": "daddr", "-p": "protocol",
        "--dport": "dport", "--dports": "dport", "--ctstate": "state", "--state": "state",
        "--mark": "mark", "--dst-type": "dst-type", "--sport": "sport", "--sports": "sport",
    ]

    fileprivate init(iptables words: [String], deletion: [String]) {
        self.init(text: words.joined(separator: " "), deletion: deletion)
        var rest = words.dropFirst(2)
        var isNegated = false
        while let word = rest.popFirst() {
            defer { isNegated = word == "!" }
            switch word {
            case "!": continue
            case "-m": _ = rest.popFirst()
            case "--comment": comment = unquoted(rest.popFirst() ?? "")
            case "-j", "-g":
                let target = rest.first ?? ""
                let known: [String: Verdict] = [
                    "ACCEPT": .accept, "DROP": .drop, "REJECT": .drop, "RETURN": .return,
                    "NFQUEUE": .unknown,
                ]
                // A target such as LOG is a jump to a chain that does not exist.
                verdict = known[target] ?? (word == "-g" ? .goto(target) : .jump(target))
                return
            default:
                guard let field = Self.iptablesFields[word], var value = rest.popFirst() else {
                    conditions.append(.unknown)
                    continue
                }
                if value.hasSuffix("+") { value = value.dropLast() + "*" }
                conditions.append(Condition(field, value, isNegated: isNegated))
            }
        }
    }
}
