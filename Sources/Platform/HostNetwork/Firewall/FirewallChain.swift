import NetAddress

/// A chain of another program's firewall, whichever tool manages it.
struct FirewallChain: Sendable {
    enum Table: Hashable, Sendable {
        case nftables(family: String, name: String)
        case iptables(program: String, name: String)
    }

    let table: Table
    let name: String
    /// The netfilter hook of a base chain; `nil` for a chain that rules jump to.
    var hook: String?
    var dropsByDefault: Bool = false
    var rules: [FirewallRule] = []

    /// `nil` for a table that sees both families.
    var family: IPFamily? {
        switch table {
        case .nftables(let family, _): IPFamily.allCases.first { $0.keyword == family }
        case .iptables(let program, _): program.hasPrefix("ip6") ? .ipv6 : .ipv4
        }
    }

    var description: String {
        switch table {
        case .nftables(let family, let table):
            "the chain \(name) of nftables table \(family) \(table)"
        case .iptables(let program, let table): "the chain \(name) of \(program) table \(table)"
        }
    }
}

struct FirewallRule: Sendable {
    enum Verdict: Hashable, Sendable {
        case accept
        /// Also `reject`.
        case drop
        case jump(String)
        case goto(String)
        case `return`
        /// Decided by something that cannot be read, such as a map with several keys or a queue.
        case unknown
    }

    var conditions: [Condition] = []
    /// `nil` for a rule that only counts, logs or marks.
    var verdict: Verdict?
    var comment: String = ""
    /// The rule as its tool prints it.
    var text: String
    /// The command that deletes the rule.
    var deletion: [String]
}

/// One test of a rule.
indirect enum Condition: Hashable, Sendable {
    case family(IPFamily)
    /// A name that ends in `*` matches every name that starts with the rest.
    case input([String])
    case output([String])
    case source([IPPrefix])
    case destination([IPPrefix])
    /// States of connection tracking, in lower case.
    case states(Set<String>)
    case transport([String])
    case port([UInt16])
    case sourcePort([UInt16])
    /// The destination is one of this machine's addresses.
    case toHost
    case not(Condition)
    /// A test that ordinary packets fail, such as for a mark.
    case never
    /// A test that may match any part of a flow.
    case unknown

    static let reply: Condition = .states(["established", "related"])

    var isUnknown: Bool { self == .unknown || self == .not(.unknown) }

    /// How many packets of a flow pass a test.
    enum Share: Comparable {
        case none, some, all
    }

    func share(of flow: Flow) -> Share {
        switch self {
        case .family(let family): Self.share(flow.family) { $0 == family }
        case .input(let names): Self.share(flow.input) { Self.matches(names, $0) }
        case .output(let names): Self.share(flow.output) { Self.matches(names, $0) }
        case .source(let networks): Self.share(of: flow.source, flow.family, in: networks)
        case .destination(let networks): Self.share(of: flow.destination, flow.family, in: networks)
        case .states(let states):
            states.contains(flow.isReply ? "established" : "new") ? .all : .none
        case .transport(let names): Self.share(flow.transport, names.contains)
        case .port(let ports): Self.share(flow.port, ports.contains)
        case .sourcePort(let ports): Self.share(flow.sourcePort, ports.contains)
        case .not(let condition): [.none: .all, .all: .none][condition.share(of: flow)] ?? .some
        case .toHost: flow.output == nil && flow.destination == nil ? .all : .some
        case .never: .none
        case .unknown: .some
        }
    }

    private static func share<Value>(_ value: Value?, _ matches: (Value) -> Bool) -> Share {
        value.map { matches($0) ? .all : .none } ?? .some
    }

    private static func share(of network: IPPrefix?, _ family: IPFamily?, in networks: [IPPrefix])
        -> Share
    {
        guard let network else { return family.map(networks.only)?.isEmpty == true ? .none : .some }
        return networks.cover(network)
            ? .all : networks.contains(where: network.overlaps) ? .some : .none
    }

    private static func matches(_ patterns: [String], _ name: String) -> Bool {
        patterns.contains { $0.hasSuffix("*") ? name.hasPrefix($0.dropLast()) : $0 == name }
    }
}
