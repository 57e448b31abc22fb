/// An accept rule for another program's firewall, in the syntax of each tool.
struct Opening: Hashable, Sendable {
    /// Part of the rule's comment, by which it is recognized after a crash.
    let name: String
    var conditions: [Condition]

    init(_ name: String, _ conditions: [Condition]) {
        self.name = name
        self.conditions = conditions
    }

    static let commentPrefix: String = "edgevpn-swift "
    /// No interface name contains a colon.
    static let multicastDNSPrefix: String = "mdns:"

    var isForMulticastDNS: Bool { name.hasPrefix(Self.multicastDNSPrefix) }

    /// The names of all openings that may belong to an intent.
    static func names(for intent: HostIntent) -> [String] {
        let prefixes = [
            "", "forwarded-", "answers-", "outbound-", "names-udp-", "names-tcp-", "pods-",
            multicastDNSPrefix,
        ]
        return prefixes.map { $0 + intent.interface }
    }

    /// The command that inserts the rule at the top of a chain.
    ///
    /// - Parameter isOwn: whether the rule is marked as ours; a rule for the operator to add is not.
    func command(for chain: FirewallChain, isOwn: Bool) -> [String] {
        let comment = Self.commentPrefix + name
        switch chain.table {
        case .nftables(let family, let table):
            return ["nft", "insert", "rule", family, table, chain.name]
                + conditions.flatMap(\.nftables) + ["accept"]
                + (isOwn ? ["comment", "\"\(comment)\""] : [])
        case .iptables(let program, let table):
            var words =
                [program] + (isOwn ? ["-w"] : []) + (table == "filter" ? [] : ["-t", table])
            words += ["-I", chain.name] + conditions.flatMap(\.iptables)
            return words + (isOwn ? ["-m", "comment", "--comment", comment] : []) + [
                "-j", "ACCEPT",
            ]
        }
    }

    /// The command for an operator whose firewall is managed by ufw.
    func ufw(isForwarded: Bool) -> String {
        var words = isForwarded ? ["ufw route allow"] : ["ufw allow"]
        var transport = ""
        var destination = "any"
        for condition in conditions {
            switch condition {
            case .input(let names): words += names.map { "in on \($0)" }
            case .output(let names): words += names.map { "out on \($0)" }
            case .transport(let names): transport = names.joined()
            case .destination(let networks): destination = networks.map { "\($0)" }.joined()
            case .port(let ports):
                words += ports.map { "to \(destination) port \($0) proto \(transport)" }
            case .sourcePort(let ports):
                words += ports.map { "out from any port \($0) proto \(transport)" }
            default: continue
            }
        }
        return words.joined(separator: " ")
    }

    /// The arguments with which firewalld adds or removes the opening of this name, if it is for an
    /// interface, a port or multicast DNS. They never take an interface out of another zone, nor
    /// remove a port or a service that the operator has added.
    static func firewalld(_ action: String, name: String) -> [String] {
        if name.hasPrefix(multicastDNSPrefix) {
            return ["firewall-cmd", "--\(action)-rich-rule=rule service name=\"mdns\" accept"]
        }
        guard name.hasPrefix("udp-"), let port = UInt16(name.dropFirst(4)) else {
            return ["firewall-cmd", "--zone=trusted", "--\(action)-interface=\(name)"]
        }
        return [
            "firewall-cmd",
            "--\(action)-rich-rule=rule port port=\"\(port)\" protocol=\"udp\" accept",
        ]
    }
}

extension Condition {
    /// Only the conditions of openings are supported, each with a single value.
    fileprivate var nftables: [String] {
        switch self {
        case .family(let family): ["meta", "nfproto", family.rawValue]
        case .input(let names): ["iifname"] + names.map { "\"\($0)\"" }
        case .output(let names): ["oifname"] + names.map { "\"\($0)\"" }
        case .destination(let networks): networks.flatMap { [$0.family.keyword, "daddr", "\($0)"] }
        case .states(let states): ["ct", "state", states.sorted().joined(separator: ",")]
        case .transport(let names): names
        case .port(let ports): ["dport"] + ports.map { "\($0)" }
        case .sourcePort(let ports): ["sport"] + ports.map { "\($0)" }
        case .source, .toHost, .not, .never, .unknown: []
        }
    }

    fileprivate var iptables: [String] {
        switch self {
        case .input(let names): ["-i"] + names
        case .output(let names): ["-o"] + names
        case .destination(let networks): ["-d"] + networks.map { "\($0)" }
        case .states(let states):
            ["-m", "conntrack", "--ctstate", states.sorted().joined(separator: ",").uppercased()]
        case .transport(let names): ["-p"] + names + ["-m"] + names
        case .port(let ports): ["--dport"] + ports.map { "\($0)" }
        case .sourcePort(let ports): ["--sport"] + ports.map { "\($0)" }
        case .family, .source, .toHost, .not, .never, .unknown: []
        }
    }
}
