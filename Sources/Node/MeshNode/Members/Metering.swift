import ClusterControl
import MeshBase
import NetAddress
import PathDiscovery

extension MachineFacts {
    /// The member through which a metered machine is reachable.
    package var homeRelay: NodeID? {
        get { self[.homeRelay].flatMap { Bytes32($0) }.map { NodeID($0) } }
        set { self[.homeRelay] = newValue?.bytes.bytes }
    }
}

/// The members that this node stays connected to, even if either of them has a metered uplink.
struct MemberLinks: Equatable, Sendable {
    /// The members whose selected path does not leave the LAN.
    var local: Set<NodeID> = []
    /// The other machines of the cluster; empty unless this node is in it.
    var cluster: Set<NodeID> = []

    func contains(_ member: NodeID) -> Bool { local.contains(member) || cluster.contains(member) }
}

/// Decides which links are metered, and selects the home relay.
///
/// A metered node keeps one path alive across its uplink, to its home relay, and publishes that
/// member's ID. Other members reach the node through the relay until they have a direct path.
struct Metering: Sendable {
    private let node: NodeID
    /// This node's neighbor across its uplink; `nil` unless the uplink is metered.
    private(set) var homeRelay: NodeID?
    private(set) var links: MemberLinks = MemberLinks()

    init(node: NodeID) {
        self.node = node
    }

    mutating func updateLinks(
        in known: MemberTable, _ settings: NodeSettings, _ paths: PathFinder,
        _ coordinator: ClusterCoordinator
    ) {
        var current = MemberLinks()
        let runsDatastore = settings.runsDatastore && !coordinator.hasLeftCluster
        for (id, member) in known.all {
            if let endpoint = member.endpoint, paths.isLocal(endpoint), !member.isBehindPublicNAT {
                current.local.insert(id)
            }
            guard runsDatastore else { continue }
            // A member may run a datastore until its facts show otherwise.
            let isInCluster =
                coordinator.siteFact(of: id).map { $0.preference != .none && !$0.hasLeftCluster }
                ?? !member.facts.areKnown
            if isInCluster { current.cluster.insert(id) }
        }
        if current != links { links = current }
    }

    /// Whether traffic to a member crosses a metered uplink, and can be avoided.
    func isLinkMetered(to member: Member, in known: MemberTable) -> Bool {
        (homeRelay != nil || homeRelay(of: member, in: known) != nil)
            && !links.contains(member.certificate.nodeID)
    }

    /// Returns a metered member's home relay, unless that relay is absent.
    func homeRelay(of member: Member, in known: MemberTable) -> NodeID? {
        member.facts.homeRelay.flatMap { $0 == node || known[$0]?.isPresent == true ? $0 : nil }
    }

    /// Keeps the home relay while it is connected, unless a configured peer can replace another member.
    ///
    /// - Returns: whether the home relay has changed.
    mutating func selectHomeRelay(
        in known: MemberTable, _ settings: NodeSettings, _ election: ElectionState,
        _ reachability: Reachability, at now: BootInstant
    ) -> Bool {
        let relay =
            usesHomeRelay(in: known, settings, election)
            ? bestHomeRelay(in: known, reachability, at: now) : nil
        guard relay != homeRelay else { return false }
        homeRelay = relay
        return true
    }

    /// The bootstrap needs its own sessions, and so does a cluster machine until its facts have arrived.
    private func usesHomeRelay(
        in known: MemberTable, _ settings: NodeSettings, _ election: ElectionState
    ) -> Bool {
        guard settings.isMetered, settings.runsDatastore else { return settings.isMetered }
        return election.isProven
            && links.cluster.compactMap { known[$0] }.allSatisfy {
                !$0.isPresent || $0.facts.areKnown
            }
    }

    /// The addresses of the metered members whose home relays can connect them to this node.
    func meteredEndpoints(in known: MemberTable, _ paths: PathFinder, at now: BootInstant)
        -> [SocketAddress]
    {
        let metered = known.all.values.filter { $0.isPresent && $0.facts.homeRelay != nil }
        guard !metered.isEmpty else { return [] }
        let relays = paths.relays(at: now) + [node]
        return metered.filter {
            isLinkMetered(to: $0, in: known)
                && homeRelay(of: $0, in: known).map(relays.contains) == true
        }.flatMap(\.candidates)
    }

    private func bestHomeRelay(
        in known: MemberTable, _ reachability: Reachability, at now: BootInstant
    ) -> NodeID? {
        let paths = reachability.paths
        let relays = paths.relays(at: now).filter(known.connected.contains)
        let current = homeRelay.flatMap {
            known.connected.contains($0) && paths.isRelay($0) ? $0 : nil
        }
        // Prefer a relay that other members can reach without hole punching. They all connect to a
        // configured peer, but a public address may be behind a firewall.
        let hubs = paths.members(at: reachability.configured.peers, now: now)
        if let current, hubs.contains(current) { return current }
        if let relay = relays.first(where: hubs.contains) ?? current { return relay }
        let publicRelay = relays.first { relay in
            guard let found = known[relay], let address = found.endpoint else { return false }
            return !address.ip.isInternal && found.record?.endpoints.contains(address) == true
        }
        return publicRelay ?? relays.first
    }
}

extension Member {
    /// Whether the selected address belongs to the member's router, which may share a provider's subnet
    /// with this machine.
    fileprivate var isBehindPublicNAT: Bool {
        guard let ip = endpoint?.ip, ip.isIPv4, !ip.isInternal, let record else { return false }
        return !record.endpoints.contains { $0.ip == ip }
    }
}
