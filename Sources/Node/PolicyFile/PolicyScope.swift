import AccessPolicy
import Configuration
import MeshBase
import MeshNode

/// Translates between the names of a policy file and selectors.
///
/// Any member can choose its hostname, so the names that the policy defines take precedence, and a
/// name that two machines request matches neither.
package struct PolicyScope: Sendable {
    package let roster: AccessRoster
    var groups: Set<String> = [ResolvedPolicy.defaultGroup]
    var networks: Set<String> = []
    /// The guests that the policy lists.
    var guests: [String: Bytes32] = [:]
    private var machinesByName: [String: Set<NodeID>] = [:]
    private let members: Set<NodeID>

    static let builtIn: [String: AccessSelector] = [
        "everyone": .everyone, "*": .everyone, "internet": .internet,
    ]

    package init(_ roster: AccessRoster, policy: ResolvedPolicy = ResolvedPolicy()) {
        self.roster = roster
        members = Set(roster.machines.map(\.id))
        for id in members {
            for case let name? in [roster.names[id.bytes], roster.requestedNames[id.bytes]] {
                machinesByName[name.lowercased(), default: []].insert(id)
            }
        }
        groups.formUnion(policy.groups.keys)
        networks = Set(policy.networks.keys)
        for key in policy.guests.keys.sorted() {
            let name = roster.names[key].flatMap { isTaken($0) ? nil : $0 }
            guests[name ?? "guest-\(NodeID(key).short)"] = key
        }
    }

    func isMember(_ id: NodeID) -> Bool { members.contains(id) }

    private func isTaken(_ name: String) -> Bool { defined(name) != nil }

    func defined(_ name: String) -> AccessSelector? {
        if let selector = Self.builtIn[name] { return selector }
        if groups.contains(name) { return .group(name) }
        return networks.contains(name) ? .network(name) : guests[name].map(AccessSelector.guest)
    }

    /// Finds a machine by hostname, node ID, or a prefix of at least eight digits of its ID. A full
    /// ID need not be a member's.
    func machine(_ name: String) throws(ConfigError) -> NodeID? {
        let isHex = name.utf8.count >= 8 && name.allSatisfy(\.isHexDigit)
        if isHex, let id = [UInt8](hex: name).flatMap({ Bytes32($0) }) { return NodeID(id) }
        var matches = machinesByName[name] ?? []
        if isHex { matches.formUnion(members.filter { $0.description.hasPrefix(name) }) }
        guard matches.count > 1 else { return matches.first }
        throw ConfigError(
            path: "",
            message: "\(matches.count) members match \(shown(name)): "
                + matches.sorted().prefix(8).map(\.description).joined(separator: ", "),
            fix: "use the node ID, which `edgevpn-swift id` prints on each machine")
    }

    /// The guests that have or request a name.
    func guestKeys(named name: String) -> [Bytes32] {
        roster.directory.guests.map(\.key).filter {
            roster.names[$0] == name || roster.requestedNames[$0] == name
        }
    }

    func suggest(_ name: String, else advice: String) -> String {
        let defined = groups.union(networks).union(guests.keys).union(["everyone", "internet"])
        return suggestion(
            for: name, among: defined.union(machinesByName.keys).sorted(), else: advice)
    }

    /// Returns a name that resolves to the selector again.
    package func name(of selector: AccessSelector) -> String {
        switch selector {
        case .everyone: return "everyone"
        case .internet: return "internet"
        case .group(let name), .network(let name): return name
        case .guest(let key):
            return guests.first { $0.value == key }?.key ?? "guest-\(NodeID(key).short)"
        case .machine(let id):
            guard let name = roster.names[id.bytes]?.lowercased(), !isTaken(name),
                (try? machine(name)) == id
            else { return id.description }
            return name
        }
    }

    package func names(of selectors: [AccessSelector]) -> [String] { selectors.map(name) }

    /// The hostname and the start of the ID, for messages.
    package func label(of id: NodeID) -> String {
        roster.names[id.bytes].map { "\($0) (\(id.short))" } ?? id.short
    }
}

/// Quotes the start of the user's text.
func shown(_ text: String) -> String { "\"\(text.prefix(80))\"" }

extension AccessService {
    /// Parses a service in any case, with an error that suggests the right form.
    package init(parsing text: String) throws(ConfigError) {
        let lowered = text.lowercased()
        if let service = AccessService(lowered == "*" ? "all" : lowered) {
            self = service
            return
        }
        let parts = lowered.split { "/: ".contains($0) }
        let guesses = [parts, parts.reversed(), ["tcp"] + parts].map { $0.joined(separator: "/") }
        let guess = guesses.lazy.compactMap { AccessService($0) }.first
        throw ConfigError(
            path: "", message: "\(shown(text)) is not a service",
            fix: guess.map { "did you mean \($0)?" }
                ?? "use tcp/PORT, udp/FIRST-LAST, tcp, udp, ping, icmp, ip/NUMBER or all, with "
                + "ports from 1 to 65535")
    }
}
