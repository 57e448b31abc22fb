import MeshBase

/// A sponsor's decision on a request to join.
package enum JoinDecision: Hashable, Sendable {
    /// The sponsor grants this use.
    case granted(InvitationUse)
    /// The node needs no further use.
    case alreadyMember
    case unknownInvitation
    case nodeRevoked
    case closed
    /// This node is not a sponsor of the invitation, or is revoked.
    case notSponsor
    case notYetValid
    case expired
    /// This sponsor has no use left. Another sponsor may have one.
    case usedUp
}

/// An invitation is one `invite` entry, and one more with the same issuer for each handover to
/// another sponsor. All entries draw on the uses of the first.
extension AdminState {
    /// The entry that defines the invitation. A handover never has more uses.
    package func invitation(issuer: NodeID) -> Invitation? {
        parts(ofIssuer: issuer).max { $0.terms.uses < $1.terms.uses }
    }

    /// The invitations with which a new machine can join at `now`, ascending by issuer.
    package func usableInvitations(at now: WallTime) -> [Invitation] {
        invitationsByIssuer.keys.sorted().compactMap(invitation).filter {
            $0.terms.validity.contains(now.seconds) && remainingUses(of: $0) > 0
        }
    }

    /// The credentials with which a new machine can join at `now`, ascending.
    package func openCredentials(at now: WallTime) -> [Credential] {
        (isTokenOpen ? [.token] : []) + usableInvitations(at: now).map(\.credential)
    }

    /// The uses that can still be granted, whether or not the invitation has expired.
    ///
    /// - Parameter isCounted: selects the sponsors.
    package func remainingUses(
        of invitation: Invitation, by isCounted: (NodeID) -> Bool = { _ in true }
    ) -> Int {
        var free = 0
        for part in parts(ofIssuer: invitation.terms.issuer) {
            for sponsor in part.terms.sponsors.keys where isCounted(sponsor) {
                free += freeUses(of: part, by: sponsor).count
            }
        }
        return min(free, unspentUses(of: invitation))
    }

    /// Every present and previous sponsor, ascending.
    package func sponsors(of invitation: Invitation) -> [NodeID] {
        Set(parts(ofIssuer: invitation.terms.issuer).flatMap(\.terms.sponsors.keys)).sorted()
    }

    /// The sponsors that can still grant a use, ascending. Forward a hello to one of them at a
    /// time, because each sponsor that receives it spends a use.
    package func availableSponsors(of invitation: Invitation) -> [NodeID] {
        sponsors(of: invitation).filter { nextUse(of: invitation, by: $0) != nil }
    }

    /// Decides whether `sponsor` lets `node` join with a certificate from `issuer`.
    package func decideJoin(
        of node: NodeID, issuer: NodeID, sponsor: NodeID, at now: WallTime
    ) -> JoinDecision {
        let status = status(of: node, credential: .invitation(issuer: issuer))
        guard status == .pending else { return status == .member ? .alreadyMember : .nodeRevoked }
        guard let invitation = invitation(issuer: issuer) else { return .unknownInvitation }
        guard invitation.isOpen else { return .closed }
        guard sponsors(of: invitation).contains(sponsor), !revoked.contains(sponsor) else {
            return .notSponsor
        }
        guard now.seconds >= invitation.terms.validity.lowerBound else { return .notYetValid }
        guard now.seconds <= invitation.terms.validity.upperBound else { return .expired }
        guard let use = nextUse(of: invitation, by: sponsor) else { return .usedUp }
        return .granted(InvitationUse(invitation: use.entry, number: use.number, node: node))
    }

    /// The nodes with a valid join through any sponsor.
    func joined(with invitation: Invitation) -> Set<NodeID> {
        Set(parts(ofIssuer: invitation.terms.issuer).flatMap(\.joined))
    }

    private func parts(ofIssuer issuer: NodeID) -> [Invitation] {
        invitationsByIssuer[issuer, default: []].compactMap { invitations[$0] }
    }

    /// Limits a sponsor that returns after its uses were handed over.
    func unspentUses(of invitation: Invitation) -> Int {
        let parts = parts(ofIssuer: invitation.terms.issuer)
        let spent = parts.reduce(0) { $0 + $1.joins.count + $1.retiredUses.size }
        return max(0, (parts.map(\.terms.uses).max() ?? 0) - spent)
    }

    private func nextUse(of invitation: Invitation, by sponsor: NodeID) -> (
        entry: Bytes32, number: UInt16
    )? {
        guard unspentUses(of: invitation) > 0 else { return nil }
        for part in parts(ofIssuer: invitation.terms.issuer) {
            if let number = freeUses(of: part, by: sponsor).first { return (part.hash, number) }
        }
        return nil
    }

    private func freeUses(of part: Invitation, by sponsor: NodeID) -> some Collection<UInt16> {
        let isUsable = part.isOpen && !revoked.contains(sponsor)
        return (isUsable ? part.terms.useNumbers(of: sponsor) : 0..<0)
            .lazy.filter { !part.retiredUses.contains($0) }.map { UInt16(clamping: $0) }
            .filter { part.joins[$0] == nil }
    }
}
