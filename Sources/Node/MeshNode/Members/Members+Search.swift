import Membership
import MeshBase
import NetAddress

/// Decides which members to search for and keep sessions with.
extension Members {
    /// Whether to keep a permanent session with `member`: always in a small mesh, and according to
    /// ``SessionGraph`` in a larger one.
    func wantsSession(with member: NodeID) -> Bool {
        guard let found = known[member], !isLeaving else { return false }
        let size = known.count + 1
        if size <= SessionGraph.fullMeshLimit || needsFoundingSession(with: found)
            || SessionGraph.areLinkedByHash(node, member, members: size)
        {
            return true
        }
        let ring = known.lazy.filter { $0.value.state != .left }.map(\.key)
        return found.state != .left
            && SessionGraph.areRingNeighbors(node, member, among: ring)
    }

    /// All members for which ``wantsSession(with:)`` is true.
    var wantedSessions: Set<NodeID> {
        guard !isLeaving else { return [] }
        let size = known.count + 1
        let ring = known.keys.filter { known[$0]?.state != .left }.sorted()
        let neighbours = SessionGraph.ringNeighbors(of: node, in: ring)
        return Set(
            known.lazy.filter { [self] member, found in
                size <= SessionGraph.fullMeshLimit || needsFoundingSession(with: found)
                    || neighbours.contains(member)
                    || SessionGraph.areLinkedByHash(node, member, members: size)
            }.map(\.key))
    }

    /// Voters connect to all other voters until the bootstrap ends, because a quorum can exceed a
    /// node's neighbors. The policy bounds their number. If voters are not yet chosen and the
    /// quorum is that large, all nodes interconnect, in a mesh of up to four times the voter limit.
    private func needsFoundingSession(with member: Member) -> Bool {
        guard let policy = token.policy, !election.isOver else { return false }
        let votes = certificate.roles.contains(.voter)
        if votes, member.certificate.roles.contains(.voter) { return true }
        return policy.quorum >= SessionGraph.fullMeshLimit
            && known.count < 4 * policy.voterLimit && (votes || election.isCandidate)
    }

    /// Stores a member's updated machine record.
    mutating func recordChanged(
        of member: NodeID, _ record: MachineRecord?, _ context: inout StepContext
    ) {
        let former = known[member]?.record?.hostname
        known[member]?.record = record
        logHostname(of: member, after: former, &context)
        if known[member]?.sending == nil, wantsSession(with: member) {
            context.emit(.memberMissing(member))
        }
    }

    /// Triggers a search every ``searchInterval``.
    mutating func runSearchTimer(_ context: inout StepContext) {
        guard nextSearch <= context.now.boot else { return }
        nextSearch = context.now.boot + Members.searchInterval
        context.emit(.searchDue)
    }

    /// Searches for wanted members that have no session, and keeps the other paths alive.
    func searchMissingMembers(_ context: inout StepContext) {
        guard !isLeaving else { return }
        for member in wantedSessions.sorted() {
            guard let found = known[member], found.state != .left else { continue }
            if found.sending == nil {
                context.emit(.memberMissing(member))
            } else {
                context.emit(.pathNeeded(to: member, candidates: found.record?.endpoints ?? []))
            }
        }
    }

    /// The members that the failure detector probes.
    var watched: [NodeID] { isLeaving ? [] : swim.probeTargets }

    /// Returns the members to which packets were recently sent.
    func inUse(at now: BootInstant) -> [NodeID: Member] {
        guard !isLeaving else { return [:] }
        return known.filter { _, found in
            found.activity?.sent.map { now - $0 < Members.searchInterval } ?? false
        }
    }

    /// Whether to keep querying the LAN. Queries back off to one per hour, but a node that is alone
    /// or is missing bootstrap voters may have started inside a partition, and must not wait an
    /// hour after it heals.
    var isMissingPeers: Bool {
        if isLeaving { return false }
        guard known.values.contains(where: \.isConnected) else { return true }
        guard let policy = token.policy, !election.isProven else { return false }
        let others = known.values.count { $0.certificate.roles.contains(.voter) }
        return others + 1 < policy.voterLimit
    }

    /// The addresses of connected members, for the next start. A link-local address needs its
    /// interface index (RFC 4007 section 6), which a restart may change, so an address that the
    /// member advertises is stored instead.
    var peerCache: [UInt8] {
        let reached = known.keys.sorted().compactMap { known[$0] }.filter { $0.endpoint != nil }
        let addresses = reached.compactMap { member in
            ([member.endpoint].compactMap { $0 } + (member.record?.endpoints ?? []))
                .first { !$0.ip.isLinkLocal && !$0.isVirtual }
        }
        return PeerCache.encode(addresses)
    }
}

extension Member {
    /// The member's advertised endpoints and its last known one.
    var candidates: [SocketAddress] {
        var addresses = record?.endpoints ?? []
        if let endpoint, !endpoint.isVirtual, !addresses.contains(endpoint) {
            addresses.append(endpoint)
        }
        return addresses
    }
}
