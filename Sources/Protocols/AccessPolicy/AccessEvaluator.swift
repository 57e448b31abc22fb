import MeshBase
import NetAddress

/// One end of a flow, as a policy identifies it. An ``AccessEvaluator`` creates endpoints.
package struct AccessEndpoint: Hashable, Sendable {
    /// The selectors that match the endpoint.
    package let selectors: Set<AccessSelector>
    /// Whether this is a machine's own mesh address, where the node serves DNS.
    var servesDNS = false

    /// An address that is no machine, pod, guest or listed network, and not on the Internet.
    package static let unknown = AccessEndpoint(selectors: [])
    package static let internet = AccessEndpoint(selectors: [.internet])

    /// The endpoint's groups, sorted.
    package var groups: [String] {
        selectors.compactMap { if case .group(let name) = $0 { name } else { nil } }.sorted()
    }

    package func matches(_ candidates: [AccessSelector]) -> Bool {
        candidates.contains(where: selectors.contains)
    }
}

/// Why a request is allowed or denied.
package enum AccessDecision: Hashable, Sendable {
    /// The position in ``ResolvedPolicy/rules`` of the first rule that allows it.
    case rule(Int)
    /// Both ends are machines with a cluster role, or their pods.
    case cluster
    case meshDNS
    /// No rule allows it. The listed rules connect the two ends for other services.
    case denied(otherRules: [Int])

    package var isAllowed: Bool {
        if case .denied = self { false } else { true }
    }
}

/// A policy that is indexed for queries. It is immutable; create one per policy.
package final class AccessEvaluator: @unchecked Sendable {
    package let policy: ResolvedPolicy
    /// Why the signed content could not be decoded. The policy is then empty, and denies everything.
    package let failure: DecodingFailure?

    let index: RuleIndex
    private let listedGroups: [NodeID: [String]]
    /// The rules that list each selector in `from` and in `to`.
    private let sources: [AccessSelector: RuleSet]
    private let destinations: [AccessSelector: RuleSet]
    /// The rules for the cluster and for mesh DNS follow the policy's own.
    private let clusterRule: Int
    private var dnsRule: Int { clusterRule + 1 }

    /// - Parameters:
    ///   - content: The content of a `policy` entry.
    ///   - founder: A machine that is a server although the policy may not list it.
    package convenience init(content: [UInt8], founder: NodeID? = nil) {
        do {
            var policy = try ResolvedPolicy(decoding: content)
            if let founder, !policy.servers.contains(.machine(founder)) {
                policy.servers.append(.machine(founder))
            }
            self.init(policy, failure: nil)
        } catch {
            self.init(ResolvedPolicy(), failure: error)
        }
    }

    /// Ignores the rules beyond ``PolicyLimits/rules``, which cannot be encoded.
    package convenience init(_ policy: ResolvedPolicy) {
        self.init(policy, failure: nil)
    }

    private init(_ policy: ResolvedPolicy, failure: DecodingFailure?) {
        self.policy = policy
        self.failure = failure
        var rules = Array(policy.rules.prefix(PolicyLimits.rules))
        clusterRule = rules.count
        rules.append(AccessRule(from: [], to: [], allow: [.all]))
        rules.append(AccessRule(from: [.everyone], to: [], allow: [.tcp(53...53), .udp(53...53)]))
        index = RuleIndex(rules.map(\.allow), dnsRule: rules.count - 1)

        let empty = RuleSet(capacity: rules.count)
        var sources: [AccessSelector: RuleSet] = [:]
        var destinations: [AccessSelector: RuleSet] = [:]
        for (position, rule) in rules.enumerated() {
            for selector in rule.from { sources[selector, default: empty][position] = true }
            for selector in rule.to { destinations[selector, default: empty][position] = true }
        }
        (self.sources, self.destinations) = (sources, destinations)
        var listed: [NodeID: [String]] = [:]
        for (group, members) in policy.groups {
            for member in members { listed[member, default: []].append(group) }
        }
        listedGroups = listed
    }

    deinit {
        index.deallocate()
    }

    // MARK: - Endpoints

    /// Returns a machine's endpoint. A machine that a group lists has only the listed groups.
    ///
    /// - Parameter invitedGroups: The groups of the invitation that the machine joined with.
    package func machine(_ id: NodeID, invitedGroups: Set<String>) -> AccessEndpoint {
        let unlisted = invitedGroups.isEmpty ? [ResolvedPolicy.defaultGroup] : Array(invitedGroups)
        let groups = (listedGroups[id] ?? unlisted).map(AccessSelector.group)
        return AccessEndpoint(selectors: Set(groups + [.everyone, .machine(id)]), servesDNS: true)
    }

    /// Returns a guest's endpoint. Any member can claim to serve any guest, so the guest has its
    /// identity only behind a machine that the policy lists for it.
    package func guest(_ key: Bytes32, servedBy server: AccessEndpoint) -> AccessEndpoint {
        guard let guest = policy.guests[key], server.matches(guest.via) else {
            return AccessEndpoint(selectors: [.everyone])
        }
        let groups = guest.groups.map(AccessSelector.group)
        return AccessEndpoint(selectors: Set(groups + [.everyone, .guest(key)]))
    }

    /// Returns the endpoint of an address outside the mesh: its networks, or the Internet.
    package func host(at address: IPAddress) -> AccessEndpoint {
        let networks = policy.networks.filter { $0.value.ranges.contains { $0.contains(address) } }
        let selectors = networks.keys.map(AccessSelector.network)
        if networks.values.contains(where: { !$0.via.isEmpty }) {
            return AccessEndpoint(selectors: Set(selectors))
        }
        guard !Self.nonPublic.contains(where: { $0.contains(address) }) else { return .unknown }
        return AccessEndpoint(selectors: Set(selectors + [.internet]))
    }

    /// Private, shared, link-local, loopback, multicast and reserved addresses (RFC 6890), and all
    /// of IPv6 outside 2000::/3. A rule for the Internet must not open an exit node's LAN.
    static let nonPublic: [IPPrefix] = [
        "0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16",
        "172.16.0.0/12", "192.168.0.0/16", "224.0.0.0/3", "::/3", "4000::/2", "8000::/1",
    ].compactMap { IPPrefix($0) }

    // MARK: - Roles

    /// Whether a network lists the machine in `via` and covers the whole subnet.
    package func mayAdvertise(_ subnet: IPPrefix, _ machine: AccessEndpoint) -> Bool {
        policy.networks.values.contains { network in
            network.ranges.contains { $0.covers(subnet) } && machine.matches(network.via)
        }
    }

    // MARK: - Flows

    /// Decides a request. A service with several ports is allowed only if all of them are.
    package func explain(
        from source: AccessEndpoint, to destination: AccessEndpoint, _ service: AccessService
    ) -> AccessDecision {
        let matches = firstRules(from: source, to: destination, service)
        guard !matches.contains(nil), let rule = matches.first ?? nil else {
            let (from, to) = (rules(from: source), rules(to: destination))
            return .denied(otherRules: (0..<clusterRule).filter { from[$0] && to[$0] })
        }
        return rule == dnsRule ? .meshDNS : rule == clusterRule ? .cluster : .rule(rule)
    }

    /// Whether a request is allowed for at least one port of `service`. Mesh DNS does not count, so
    /// `.all` tells whether the source can reach the destination.
    package func allowsAny(
        from source: AccessEndpoint, to destination: AccessEndpoint, _ service: AccessService = .all
    ) -> Bool {
        guard service == .all else {
            return firstRules(from: source, to: destination, service)
                .contains { $0 != nil && $0 != dnsRule }
        }
        return index.connects(from: rules(from: source).words, to: rules(to: destination).words)
    }

    private func firstRules(
        from source: AccessEndpoint, to destination: AccessEndpoint, _ service: AccessService
    ) -> [Int?] {
        let (from, to) = (rules(from: source).words, rules(to: destination).words)
        return index.services.samples(in: service.keys).map {
            index.firstRule(from: from, to: to, key: $0)
        }
    }

    func rules(from source: AccessEndpoint) -> RuleSet {
        rules(of: source, in: sources)
    }

    func rules(to destination: AccessEndpoint) -> RuleSet {
        var set = rules(of: destination, in: destinations)
        set[dnsRule] = destination.servesDNS
        // On a cluster machine, kube-proxy replaces a Service's address with a pod's.
        if destination.isService { set[clusterRule] = true }
        return set
    }

    private func rules(of endpoint: AccessEndpoint, in sets: [AccessSelector: RuleSet]) -> RuleSet {
        var set = RuleSet(capacity: dnsRule + 1)
        for selector in endpoint.selectors {
            if let rules = sets[selector] { set.formUnion(rules) }
        }
        // A guest can share a group with cluster machines, but cannot have a role.
        let isMachine = endpoint.selectors.contains {
            if case .machine = $0 { true } else { false }
        }
        set[clusterRule] =
            isMachine && (endpoint.matches(policy.servers) || endpoint.matches(policy.agents))
        return set
    }
}
