import MeshBase

/// What a node knows about the members, which decides whose joins a checkpoint may retire.
package struct CheckpointScope: Hashable, Sendable {
    /// Every member, online or not.
    package let members: [NodeID: Credential]
    /// The members that are online and have this node's log, so that it knows all their joins.
    package let confirmed: Set<NodeID>

    package init(members: [NodeID: Credential], confirmed: Set<NodeID>) {
        (self.members, self.confirmed) = (members, confirmed)
    }
}

/// A checkpoint that a key could sign.
package struct CheckpointProposal: Sendable {
    let checkpoint: Checkpoint
    /// By how much the log's charge would shrink, in bytes.
    package let savings: Int
}

/// Chooses what a checkpoint retires. Nothing that it retires has an effect on a present member.
extension AdminState {
    /// A machine that has just joined may not be in the member table yet.
    private static let recentJoins: Int = 16
    /// A longer list of ended invitations stays in its entry, so that later checkpoints are small.
    private static let carriedIssuers: Int = 1_024

    /// Whether history has been discarded.
    package var hasCheckpoint: Bool { !retirements.bySigner.isEmpty }

    /// Returns `nil` if `signer` has nothing to retire.
    package func proposeCheckpoint(by signer: NodeID, _ scope: CheckpointScope, at now: WallTime)
        -> CheckpointProposal?
    {
        var checkpoint = retirements.newestCheckpoint(of: signer) ?? Checkpoint()
        guard checkpoint.version < .max else { return nil }
        checkpoint.version += 1
        if checkpoint.endedIssuers.count > Self.carriedIssuers { checkpoint.endedIssuers = [] }
        // Checkpoints from two partitions become one.
        let own = retirements.bySigner[signer] ?? Checkpoint()
        checkpoint.uses = own.uses.filter { !own.endedIssuers.contains($0.key.issuer) }
        let latest = retirements.latest[signer] ?? (0, 0)
        checkpoint.policyFloor = max(own.policyFloor, latest.policy)
        checkpoint.rotationFloor = max(
            own.rotationFloor, min(latest.rotation, rotation?.version ?? .max))
        retireInvitations(in: &checkpoint, by: signer, scope, at: now)

        var next = retirements
        next.add(checkpoint, by: signer)
        let savings = entries.values.lazy.filter { $0.join == nil }.reduce(0) {
            $0 + retirements.charge(of: $1) - (next.retires($1) ? 0 : next.charge(of: $1))
        }
        return savings > 0 ? CheckpointProposal(checkpoint: checkpoint, savings: savings) : nil
    }

    /// The uses that earlier checkpoints have retired, for a new owner to state again.
    var restatedCheckpoint: Checkpoint? {
        var checkpoint = Checkpoint(version: 1)
        for invitation in invitations.values where !invitation.retiredUses.isEmpty {
            checkpoint.uses[invitation.part] = invitation.retiredUses
        }
        return checkpoint.uses.isEmpty ? nil : checkpoint
    }

    private func retireInvitations(
        in checkpoint: inout Checkpoint, by signer: NodeID, _ scope: CheckpointScope,
        at now: WallTime
    ) {
        guard !invitations.isEmpty else { return }
        let (staying, held) = (stayingNodes(scope), Set(scope.members.values))
        let (closed, horizon) = (credentialsClosed(by: signer), expiryHorizon(at: now))
        // An issuer's tag ends all invitations that share it.
        var (ended, needed): (Set<Checkpoint.Tag>, Set<Checkpoint.Tag>) = ([], [])
        for invitation in invitations.values {
            var numbers = invitation.retiredUses
            let mayRetire = signer == owner || signer == invitation.admin
            if mayRetire, closed.contains(invitation.credential) {
                // The closing lists the members, which need the invitation only for its groups.
                numbers = RangeSet(0..<invitation.terms.uses)
            } else if mayRetire, invitation.isOpen {
                let isOver =
                    invitation.terms.validity.upperBound < horizon
                    || unspentUses(of: invitation) == 0
                numbers.formUnion(retirableUses(of: invitation, isOver: isOver, staying, scope))
            }
            if numbers != invitation.retiredUses { checkpoint.uses[invitation.part] = numbers }
            if mayRetire, invitation.isOpen, numbers.size == invitation.terms.uses,
                !held.contains(invitation.credential)
            {
                ended.insert(invitation.part.issuer)
            } else {
                needed.insert(invitation.part.issuer)
            }
        }
        ended.subtract(needed)
        checkpoint.endedIssuers.formUnion(ended)
        checkpoint.uses = checkpoint.uses.filter { !ended.contains($0.key.issuer) }
    }

    /// - Parameter isOver: whether the free uses can no longer be granted.
    private func retirableUses(
        of invitation: Invitation, isOver: Bool, _ staying: Set<NodeID>, _ scope: CheckpointScope
    ) -> RangeSet<Int> {
        var numbers = RangeSet<Int>()
        for sponsor in invitation.terms.sponsors.keys where !revoked.contains(sponsor) {
            let isGone = forgotten[sponsor] != nil && scope.members[sponsor] == nil
            guard isGone || scope.confirmed.contains(sponsor) else { continue }
            for number in invitation.terms.useNumbers(of: sponsor)
            where invitation.joins[UInt16(clamping: number)].map({ !staying.contains($0.node) })
                ?? isOver
            {
                numbers.insert(contentsOf: number..<number + 1)
            }
        }
        return numbers
    }

    /// The members, and the nodes that an admin has specified and that may be members again.
    private func stayingNodes(_ scope: CheckpointScope) -> Set<NodeID> {
        let recent = entries.values.filter { $0.join != nil }
            .sorted { ($0.date, $0.hash) < ($1.date, $1.hash) }.suffix(Self.recentJoins)
        return revoked.union(admitted).union(scope.members.keys).union(forgotten.keys)
            .union(assignments.keys).union(grants.keys).union(recent.compactMap(\.join?.node))
    }

    /// A dismissal could void the closing of another admin, and the joins would then count again.
    private func credentialsClosed(by signer: NodeID) -> Set<Credential> {
        var closed: Set<Credential> = []
        for entry in entries.values where entry.signer == signer || !admins.contains(entry.signer) {
            if case .revoke(_, let closings) = entry.body { closed.formUnion(closings.keys) }
        }
        return closed
    }

    /// An invitation counts as expired only if another was created after its end. One command with a
    /// wrong clock thus ends none.
    private func expiryHorizon(at now: WallTime) -> Int64 {
        min(now.seconds, invitations.keys.compactMap { entries[$0]?.date.seconds }.max() ?? .min)
    }
}
