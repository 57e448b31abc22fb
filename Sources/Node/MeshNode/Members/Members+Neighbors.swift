import Consensus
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
extension Members {
    /// With fewer connections, a node accepts any member that it meets as a temporary neighbor.
    private static let minimumConnections = 4
    /// The time to find a path to a new neighbor, before its silence counts as a failure.
    static let contactTime = Duration.seconds(10)

    var isFullMesh: Bool { known.count < SessionGraph.fullMeshLimit }

    /// Whether the mesh is small, and not just the part of it that the ledger lists so far.
    var isSmall: Bool { isFullMesh && !isLinkCrowded }

    /// Whether `member` is a neighbor. In a large mesh, this is as of the last search.
    func wantsSession(with member: NodeID) -> Bool {
        guard let found = known[member], !isLeaving, !found.isAway else { return false }
        if needsFoundingSession(with: found) { return true }
        if member == homeRelay || homeRelay(of: found) == node { return true }
        if isLinkMetered(to: found) { return false }
        return isSmall || neighbors[member] != nil
    }

    /// Whether to open a session with a member that has just responded. One that is not known to be
    /// alive may belong to a part of the mesh that this node has no other connection to.
    func wantsSession(withIntroduced member: NodeID) -> Bool {
        guard let found = known[member], !isLeaving else { return false }
        return wantsSession(with: member) || !found.isPresent
            || found.state == .suspect && swim.lag.grace == .zero
            || !isLinkMetered(to: found) && connected.count < Self.minimumConnections
    }

    /// The neighbors according to the current member table.
    var wantedSessions: Set<NodeID> {
        guard !isLeaving else { return [] }
        var wanted = Set(known.all.lazy.filter { needsFoundingSession(with: $1) }.map(\.key))
        var graph: [NodeID] = []
        for (member, found) in known.all where !found.isAway {
            if member == homeRelay || homeRelay(of: found) == node { wanted.insert(member) }
            if !isLinkMetered(to: found) { graph.append(member) }
        }
        if isFullMesh { return wanted.union(graph) }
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

    mutating func updateNeighbors(at now: BootInstant) {
        neighbors = Dictionary(
            uniqueKeysWithValues: wantedSessions.map { ($0, neighbors[$0] ?? now) })
    }

    mutating func updateLeadingCandidates(_ founding: Founding) {
        leadingCandidates = []
        guard election.isCandidate else { return }
        let candidates = known.all.filter { $1.facts.isVoterCandidate && $1.isInZone }
        leadingCandidates = founding.leading(among: Array(candidates.keys))
    }

    /// Bootstrap messages go only to connected members, and the graph may link no two voters. The
    /// policy bounds their number.
    private func needsFoundingSession(with member: Member) -> Bool {
        guard token.policy != nil, !election.isOver,
            election.isCandidate || election.isVoter
        else { return false }
        return member.certificate.roles.contains(.voter)
            || leadingCandidates.contains(member.certificate.nodeID)
    }

    /// Returns a metered member's home relay, unless that relay is absent.
    func homeRelay(of member: Member) -> NodeID? {
        member.facts.homeRelay.flatMap { $0 == node || known[$0]?.isPresent == true ? $0 : nil }
    }

    // MARK: - Monitoring

    /// Tells the failure detector which members to probe.
    mutating func updateProbePlan(_ settings: NodeSettings, at now: BootInstant) {
        let established =
            isFullMesh
            ? known.all.keys.filter(wantsSession(with:))
            : neighbors.filter { now - $0.value >= Self.contactTime }.map(\.key)
        var plan = ProbePlan(targets: connected.union(established))
        plan.hasMeteredUplink = homeRelay != nil
        for member in plan.targets {
            guard let found = known[member] else { continue }
            if isLinkMetered(to: found), !wantsSession(with: member) {
                // Its path is not kept alive, so a probe would be lost.
                plan.targets.remove(member)
            } else if !found.isPresent {
                continue
            } else if isLinkMetered(to: found) {
                plan.metered.insert(member)
            } else if depends(on: found, settings) {
                plan.critical.insert(member)
            } else if !links.local.contains(member) {
                plan.remote.insert(member)
            }
        }
        swim.setProbePlan(plan, at: now)
    }
}

extension MachineFacts {
    var isVoterCandidate: Bool {
        get { self[.voterCandidate] != nil }
        set { self[.voterCandidate] = newValue ? [] : nil }
    }
}
