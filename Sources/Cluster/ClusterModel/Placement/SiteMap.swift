import MeshBase
import NetAddress

/// Assigns each machine to a site, and rates sets of servers.
///
/// `--site` decides for the machine that has it. Other machines share a site if:
///
/// 1. They have the same public address or the same public subnet.
/// 2. One reaches the other without a router.
/// 3. They have the same private subnet, and one of them knows no public address.
///
/// An inferred site is named after its first hostname, because public addresses change.
package struct SiteMap: Sendable {
    /// The site of each machine that has published a ``SiteFact``.
    package private(set) var sites: [NodeID: String] = [:]
    package let facts: [NodeID: SiteFact]

    /// - Parameter hostnames: the unique name of each machine. Other machines' facts are ignored.
    package init(facts published: [NodeID: SiteFact], hostnames: [NodeID: String]) {
        facts = published.filter { hostnames[$0.key] != nil }
        let machines = facts.map { (id: $0.key, fact: $0.value, name: hostnames[$0.key] ?? "") }
            .sorted { ($0.name, $0.id) < ($1.name, $1.id) }
        var groups = Groups()
        var holders: [IPPrefix: NodeID] = [:]
        for (id, fact, _) in machines {
            let address = fact.publicAddress.map { [IPPrefix(host: $0)] } ?? []
            for network in address + fact.networks.filter({ !$0.isReusable }) {
                groups.merge(id, holders[network] ?? id)
                holders[network] = id
            }
            for peer in fact.lanPeers
            where facts[peer]?.networks.contains(where: fact.networks.contains) == true {
                groups.merge(id, peer)
            }
        }
        // Many sites use the same private subnet, so it must not merge two that are known to differ.
        let located = Set(
            machines.filter { $0.fact.publicAddress != nil }.map { groups.root($0.id) })
        let rest = machines.filter { !located.contains(groups.root($0.id)) }
        for (id, fact, _) in machines.filter({ $0.fact.publicAddress != nil }) + rest {
            for network in fact.networks {
                guard let holder = holders[network] else {
                    holders[network] = id
                    continue
                }
                if fact.publicAddress == nil { groups.merge(id, holder) }
            }
        }
        var names: [NodeID: String] = [:]
        for (id, fact, hostname) in machines {
            let root = groups.root(id)
            if fact.name == nil, names[root] == nil {
                let name = "site-\(hostname)"
                names[root] = SiteFact.isValidName(name) ? name : "site-\(id.description.prefix(8))"
            }
            sites[id] = fact.name ?? names[root]
        }
    }

    /// The measured path between two machines, or else a prediction.
    func link(_ first: NodeID, _ second: NodeID) -> SiteFact.Link {
        let (one, other) = (facts[first], facts[second])
        let measured = [one?.links[second], other?.links[first]].compactMap { $0 }
        if let fastest = measured.map(\.milliseconds).min() {
            return .init(isRelayed: measured.contains(where: \.isRelayed), milliseconds: fastest)
        }
        guard let one, let other, sites[first] != sites[second], !one.lanPeers.contains(second),
            !other.lanPeers.contains(first),
            one.publicAddress == nil || one.publicAddress != other.publicAddress
        else { return .init(isRelayed: false, milliseconds: 0) }
        let nats = [one.nat, other.nat]
        return .init(
            isRelayed: nats.contains(.symmetric) && !nats.contains(.open),
            milliseconds: [one, other].flatMap(\.links.values).map(\.milliseconds).max() ?? 0)
    }

    /// Rates a set of servers by its pairs.
    package func cost(of servers: [NodeID]) -> PlacementCost {
        var cost = PlacementCost()
        for (index, server) in servers.enumerated() {
            for other in servers.prefix(index) {
                if sites[server] == sites[other] {
                    cost.sharedSites += 1
                    continue
                }
                let link = link(server, other)
                cost.relayed += link.isRelayed ? 1 : 0
                cost.latency += Int(link.milliseconds) / PlacementCost.latencyStep
            }
        }
        return cost
    }

    /// Whether one of the servers still reaches a majority without the `lost` machines.
    func hasQuorum(_ servers: [NodeID], without lost: Set<NodeID>) -> Bool {
        let remaining = servers.filter { !lost.contains($0) }
        return remaining.contains { leader in
            let reached = remaining.count { follower in
                let relays = relays(between: leader, follower)
                return relays.isEmpty || !relays.isSubset(of: lost)
            }
            return Majority(reached, of: servers.count).isMet
        }
    }

    /// The relays of which two machines need one; empty if they need none, or that is unknown.
    func relays(between first: NodeID, _ second: NodeID) -> Set<NodeID> {
        guard first != second, link(first, second).isRelayed else { return [] }
        let known = [first, second].map { (id: $0, relays: Set(facts[$0]?.relays ?? [])) }
            .filter { !$0.relays.isEmpty && $0.relays.count < SiteFact.listLimit }
        guard let one = known.first, let other = known.last else { return [] }
        if known.count == 2 { return one.relays.intersection(other.relays) }
        // A relay behind the same NAT is no easier to reach than the machine itself.
        return one.relays.filter { sites[$0] != sites[one.id] || facts[$0]?.nat == .open }
    }
}

/// How poorly a set of servers is placed. The properties are in order of importance.
package struct PlacementCost: Comparable {
    /// The pairs of servers at the same site.
    var sharedSites: Int = 0
    /// The pairs that need a relay.
    var relayed: Int = 0
    /// The sum of the round-trip times, in units of ``latencyStep``.
    var latency: Int = 0

    /// In milliseconds. Smaller differences are noise.
    static let latencyStep: Int = 25

    package static func < (left: PlacementCost, right: PlacementCost) -> Bool {
        (left.sharedSites, left.relayed, left.latency)
            < (right.sharedSites, right.relayed, right.latency)
    }
}

/// Disjoint sets of machines (union-find).
private struct Groups {
    private var parents: [NodeID: NodeID] = [:]

    mutating func root(_ id: NodeID) -> NodeID {
        var current = id
        while let parent = parents[current] {
            parents[current] = parents[parent] ?? parent
            current = parent
        }
        return current
    }

    mutating func merge(_ first: NodeID, _ second: NodeID) {
        let (one, other) = (root(first), root(second))
        if one != other { parents[one] = other }
    }
}

extension IPPrefix {
    /// Private, shared, link-local, protocol-assigned and unique local addresses (RFC 6890).
    private static let reusable: [IPPrefix] = [
        "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16",
        "192.0.0.0/24", "fc00::/7",
    ].compactMap { IPPrefix($0) }

    /// Whether unrelated sites can have this subnet.
    fileprivate var isReusable: Bool {
        Self.reusable.contains { $0.contains(address) }
    }
}
