import Membership
import MeshBase
import NetAddress

/// Whom to look for, and with whom to keep a session.
extension Members {
    /// Whether this node keeps a session with `member` without being asked: with everybody in a
    /// small mesh, along ``SessionGraph`` in a larger one.
    func wantsSession(with member: NodeID) -> Bool {
        guard let found = known[member], !isLeaving else { return false }
        let size = known.count + 1
        if size <= SessionGraph.completeUpTo || decidesFounding(with: found)
            || SessionGraph.areDrawn(node, member, members: size)
        {
            return true
        }
        let ring = known.lazy.filter { $0.value.state != .left }.map(\.key)
        return found.state != .left
            && SessionGraph.areRingNeighbours(node, member, among: ring)
    }

    /// All with whom ``wantsSession(with:)`` holds.
    var wantedSessions: Set<NodeID> {
        guard !isLeaving else { return [] }
        let size = known.count + 1
        let ring = known.keys.filter { known[$0]?.state != .left }.sorted()
        let neighbours = SessionGraph.ringNeighbours(of: node, in: ring)
        return Set(
            known.lazy.filter { [self] member, found in
                size <= SessionGraph.completeUpTo || decidesFounding(with: found)
                    || neighbours.contains(member)
                    || SessionGraph.areDrawn(node, member, members: size)
            }.map(\.key))
    }

    /// Voters talk to all voters until the founding is over: a quorum is more than neighbours. The
    /// policy bounds how many they are. Where nobody votes yet and a quorum is more than a node's
    /// neighbours, everybody talks to everybody, in a mesh of up to four times T machines.
    private func decidesFounding(with member: Member) -> Bool {
        guard let policy = token.policy, !election.isOver else { return false }
        let votes = certificate.roles.contains(.voter)
        if votes, member.certificate.roles.contains(.voter) { return true }
        return policy.quorum >= SessionGraph.completeUpTo
            && known.count < 4 * policy.voterLimit && (votes || election.isCandidate)
    }

    /// What a member's machine says about itself is new.
    mutating func recordChanged(
        of member: NodeID, _ record: MachineRecord?, _ context: inout StepContext
    ) {
        known[member]?.record = record
        if known[member]?.sending == nil, wantsSession(with: member) {
            context.emit(.memberMissing(member))
        }
    }

    /// Every ``searchInterval``.
    mutating func runSearchTimer(_ context: inout StepContext) {
        guard nextSearch <= context.now.boot else { return }
        nextSearch = context.now.boot + Members.searchInterval
        context.emit(.searchDue)
    }

    /// Searches those without a session, and keeps the paths to others.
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

    /// Whom the failure detector probes.
    var watched: [NodeID] { isLeaving ? [] : swim.probeTargets }

    /// Members to which packets went lately.
    func inUse(at now: BootInstant) -> [NodeID: Member] {
        guard !isLeaving else { return [:] }
        return known.filter { _, found in
            found.activity?.sent.map { now - $0 < Members.searchInterval } ?? false
        }
    }

    /// Questions on the network get rare with time, up to one an hour. A node that is alone, or
    /// whose founding has not met all its voters, may have been cut off from the others from the
    /// beginning; once it is not, nobody shall wait for an hour.
    var missesSomebody: Bool {
        if isLeaving { return false }
        guard known.values.contains(where: \.isConnected) else { return true }
        guard let policy = token.policy, !election.isProven else { return false }
        let others = known.values.count { $0.certificate.roles.contains(.voter) }
        return others + 1 < policy.voterLimit
    }

    /// The addresses of connected members, for the next start. A link-local address means nothing
    /// without its interface (RFC 4007 section 6), whose number a restart may change: an address
    /// that the member announces stands in for it.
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
    /// Where it may be: as its machine says, and where it was last.
    var candidates: [SocketAddress] {
        var addresses = record?.endpoints ?? []
        if let endpoint, !endpoint.isVirtual, !addresses.contains(endpoint) {
            addresses.append(endpoint)
        }
        return addresses
    }
}
