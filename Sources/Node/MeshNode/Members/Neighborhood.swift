import Bootstrap
import Membership
import MeshBase

/// Selects the neighbors: the members that this node stays connected to and monitors.
///
/// - In a small mesh, they are all members. In a larger one, ``SessionGraph`` selects them.
/// - Across a metered uplink, a node has one neighbor, its home relay. See ``MemberLinks`` for the
///   exceptions.
/// - Until the bootstrap ends, a node that may vote adds the voters and the leading candidates.
///
/// Any other member gets a path and a session only while it has traffic.
package struct Neighborhood: Sendable {
    /// With fewer connections, a node accepts any member that it meets as a temporary neighbor.
    private static let minimumConnections = 4
    /// The time to find a path to a new neighbor, before its silence counts as a failure.
    private static let contactTime = Duration.seconds(10)

    private let node: NodeID
    /// From the token's bootstrap policy; `nil` without one.
    private let voterLimit: Int?
    var election: ElectionState = ElectionState()
    var metering: Metering
    /// Whether local discovery has found a large mesh, which the ledger may not list yet.
    var isLinkCrowded: Bool = false
    private(set) var isLeaving: Bool = false
    /// The candidates that are first in line to become voters, as of the last search.
    private var leadingCandidates: Set<NodeID> = []
    /// The neighbors as of the last search, and since when each has been one.
    private var neighbors: [NodeID: BootInstant] = [:]

    package init(node: NodeID, voterLimit: Int?) {
        self.node = node
        self.voterLimit = voterLimit
        metering = Metering(node: node)
    }

    /// The neighbors as of the last search, in order.
    package var selected: [NodeID] { neighbors.keys.sorted() }

    func isSelected(_ member: NodeID) -> Bool { neighbors[member] != nil }

    mutating func forget(_ member: NodeID) { neighbors[member] = nil }

    /// A node that leaves the mesh wants no more sessions.
    package mutating func leave() { isLeaving = true }

    /// Whether the mesh is small, and not just the part of it that the ledger lists so far.
    func isSmall(_ known: MemberTable) -> Bool { known.isFullMesh && !isLinkCrowded }

    /// Whether `member` is a neighbor. In a large mesh, this is as of the last search.
    package func wantsSession(with member: NodeID, in known: MemberTable) -> Bool {
        guard let found = known[member], !isLeaving, !found.isAway else { return false }
        if needsBootstrapSession(with: found) { return true }
        if isRelayPair(with: found, in: known) { return true }
        if metering.isLinkMetered(to: found, in: known) { return false }
        return isSmall(known) || neighbors[member] != nil
    }

    /// Whether to open a session with a member that has just responded. One that is not known to be
    /// alive may belong to a part of the mesh that this node has no other connection to.
    func wantsSession(withIntroduced member: NodeID, in known: MemberTable, grace: Duration) -> Bool
    {
        guard let found = known[member], !isLeaving else { return false }
        return wantsSession(with: member, in: known) || !found.isPresent
            || found.state == .suspect && grace == .zero
            || !metering.isLinkMetered(to: found, in: known)
                && known.connected.count < Self.minimumConnections
    }

    /// The neighbors according to the current member table.
    func wantedSessions(in known: MemberTable) -> Set<NodeID> {
        guard !isLeaving else { return [] }
        var wanted = Set(known.all.lazy.filter { needsBootstrapSession(with: $1) }.map(\.key))
        var graph: [NodeID] = []
        for (member, found) in known.all where !found.isAway {
            if isRelayPair(with: found, in: known) { wanted.insert(member) }
            if !metering.isLinkMetered(to: found, in: known) { graph.append(member) }
        }
        if known.isFullMesh { return wanted.union(graph) }
        graph.sort()
        // The first ring heals partitions. The second keeps the running members connected.
        for ring in [
            graph.filter { known[$0]?.state != .left },
            graph.filter { known[$0]?.isPresent == true },
        ] {
            wanted.formUnion(SessionGraph.ringNeighbors(of: node, in: ring))
        }
        return wanted.union(
            graph.filter { SessionGraph.areLinkedByHash(node, $0, members: known.count + 1) })
    }

    package mutating func select(in known: MemberTable, at now: BootInstant) {
        neighbors = Dictionary(
            uniqueKeysWithValues: wantedSessions(in: known).map { ($0, neighbors[$0] ?? now) })
    }

    mutating func updateLeadingCandidates(in known: MemberTable, _ bootstrapping: BootstrapElection)
    {
        leadingCandidates = []
        guard election.isCandidate else { return }
        let candidates = known.all.filter { $1.facts.isVoterCandidate && $1.mayBePresent }
        leadingCandidates = bootstrapping.leading(among: Array(candidates.keys))
    }

    /// Bootstrap messages go only to connected members, and the graph may link no two voters. The
    /// policy bounds their number.
    private func needsBootstrapSession(with member: Member) -> Bool {
        guard voterLimit != nil, !election.isOver,
            election.isCandidate || election.isVoter
        else { return false }
        return member.certificate.roles.contains(.voter)
            || leadingCandidates.contains(member.certificate.nodeID)
    }

    /// Whether `member` is this node's home relay, or this node is the member's.
    private func isRelayPair(with member: Member, in known: MemberTable) -> Bool {
        member.certificate.nodeID == metering.homeRelay
            || metering.homeRelay(of: member, in: known) == node
    }

    /// Whether to keep querying the LAN. Queries back off to one per hour, but a node that is alone
    /// or is missing bootstrap voters may have started inside a partition, and must not wait an
    /// hour after it heals.
    func isMissingPeers(in known: MemberTable) -> Bool {
        if isLeaving { return false }
        guard !known.connected.isEmpty else { return true }
        guard let voterLimit, !election.isProven else { return false }
        let others = known.all.values.count { $0.certificate.roles.contains(.voter) }
        return others + 1 < voterLimit
    }

    // MARK: - Monitoring

    /// Returns the members that the failure detector should probe.
    func probePlan(in known: MemberTable, _ settings: NodeSettings, at now: BootInstant)
        -> ProbePlan
    {
        let established =
            known.isFullMesh
            ? known.all.keys.filter { wantsSession(with: $0, in: known) }
            : neighbors.filter { now - $0.value >= Self.contactTime }.map(\.key)
        var plan = ProbePlan(targets: known.connected.union(established))
        plan.hasMeteredUplink = metering.homeRelay != nil
        for member in plan.targets {
            guard let found = known[member] else { continue }
            if metering.isLinkMetered(to: found, in: known), !wantsSession(with: member, in: known)
            {
                // Its path is not kept alive, so a probe would be lost.
                plan.targets.remove(member)
            } else if !found.isPresent {
                continue
            } else if metering.isLinkMetered(to: found, in: known) {
                plan.metered.insert(member)
            } else if depends(on: found, settings) {
                plan.critical.insert(member)
            } else if !metering.links.local.contains(member) {
                plan.remote.insert(member)
            }
        }
        return plan
    }

    /// Whether this machine must notice the member's failure within seconds.
    private func depends(on member: Member, _ settings: NodeSettings) -> Bool {
        metering.links.cluster.contains(member.certificate.nodeID)
            || settings.exitNode != nil && member.facts.offeredExit != nil
            || member.facts.offeredNetworks.contains {
                settings.acceptedNetworks.contains(where: $0.overlaps)
            }
    }
}

/// The bootstrap state that determines which sessions to keep.
struct ElectionState: Hashable, Sendable {
    /// Voters no longer need sessions for the election.
    var isOver = false
    /// A certificate proves that the cluster exists.
    var isProven = false
    /// This machine is eligible to vote but is not a voter yet.
    var isCandidate = false
    var isVoter = false
}

extension MachineFacts {
    var isVoterCandidate: Bool {
        get { self[.voterCandidate] != nil }
        set { self[.voterCandidate] = newValue ? [] : nil }
    }
}
