import AdminLog
import Cryptography
import Membership
import MeshBase
import PathDiscovery

// How an invited node joins:
//     1. It certifies itself with the invitation's issuer, and sends ordinary hellos.
//     2. Any member forwards the signed hello to one sponsor, and responds with a notice.
//     3. The sponsor synchronizes its log, then stores and publishes a `join` entry.
//     4. The next hello is welcomed, and the node pulls the log (RestrictedSessions).
// No request is queued: the invited node's next hello repeats every step that was skipped.
extension Joins {
    /// How long a sponsor waits for its peers' logs. It must also work inside a partition.
    private static let synchronizationTimeout = Duration.seconds(10)
    /// How long members try one sponsor before the next, in case its clock is wrong.
    private static let sponsorTimeoutSeconds: Int64 = 30

    /// Handles the hello of a node that this node does not accept.
    ///
    /// - Returns: the notice to respond with, if any.
    mutating func receive(
        _ hello: RejectedContact, _ trust: inout Trust, _ members: [NodeID: Member],
        _ context: inout StepContext
    ) -> JoinNotice? {
        guard let certificate = try? MembershipCertificate(decoding: hello.credential),
            let invitation = openInvitation(of: certificate, trust.rules)
        else { return nil }
        guard allowsHello(of: invitation.terms.issuer, at: context.now.boot) else {
            context.drop("join rate limit")
            return nil
        }
        return forward(hello, with: invitation, &trust, members, &context)
    }

    /// Handles a hello that a member forwarded. The member is not trusted to have verified it.
    mutating func receiveForwarded(
        _ body: [UInt8], _ paths: PathFinder, _ trust: inout Trust, _ members: [NodeID: Member],
        _ context: inout StepContext
    ) {
        guard PathFinder.isHello(body) else { return context.drop("malformed frame") }
        guard allowsForwardedHello(at: context.now.boot) else {
            return context.drop("join rate limit")
        }
        guard let credential = paths.credential(inHello: body),
            let certificate = try? MembershipCertificate(decoding: credential)
        else { return context.drop("malformed frame") }
        guard let invitation = openInvitation(of: certificate, trust.rules) else { return }
        sponsor(certificate.nodeID, with: invitation, &trust, members, &context)
    }

    /// Returns the invitation with which the holder of an authentic certificate could join.
    private func openInvitation(of certificate: MembershipCertificate, _ rules: MembershipRules)
        -> Invitation?
    {
        guard certificate.roles == .member,
            let invitation = rules.state.invitation(issuer: certificate.delegation.issuer),
            invitation.isOpen, rules.status(of: certificate) == .pending, rules.ownStatus == .member
        else { return nil }
        return invitation
    }

    /// Passes a hello to a sponsor, which may be this node.
    ///
    /// - Returns: the notice for the invited node; `nil` if it has joined.
    private mutating func forward(
        _ hello: RejectedContact, with invitation: Invitation, _ trust: inout Trust,
        _ members: [NodeID: Member], _ context: inout StepContext
    ) -> JoinNotice? {
        let available = trust.log.state.availableSponsors(of: invitation)
        guard !available.isEmpty else { return .usedUp }
        let chosen = chooseSponsor(
            for: hello.peer.node, among: available, members, at: context.now.boot)
        if chosen == key.publicKey {
            if sponsor(hello.peer.node, with: invitation, &trust, members, &context) { return nil }
        } else if let chosen {
            // Only the sponsor's clock decides, so the hello is forwarded whatever this one shows.
            context.emit(.frame(ControlFrame(kind: .join, body: hello.body), to: chosen))
        }
        let (validity, now) = (invitation.terms.validity, context.now.wall.seconds)
        if now < validity.lowerBound { return .notYetValid }
        if now > validity.upperBound { return .expired }
        return chosen == nil ? .noSponsor : .forwarded
    }

    /// Members that see the same sponsors online choose the same one, so a node spends one use even
    /// if it sends hellos to all of them.
    private mutating func chooseSponsor(
        for node: NodeID, among sponsors: [NodeID], _ members: [NodeID: Member], at now: BootInstant
    ) -> NodeID? {
        let online = sponsors.filter { $0 == key.publicKey || members[$0]?.isPresent == true }
        guard !online.isEmpty else { return nil }
        let ranked = online.map { (sha256(node.bytes.bytes + $0.bytes.bytes), $0) }.sorted(by: <)
        let waited = timeWaited(by: node, at: now).components.seconds
        return ranked[Int(clamping: waited / Self.sponsorTimeoutSeconds) % ranked.count].1
    }

    /// - Returns: whether this node granted a use.
    @discardableResult
    private mutating func sponsor(
        _ node: NodeID, with invitation: Invitation, _ trust: inout Trust,
        _ members: [NodeID: Member], _ context: inout StepContext
    ) -> Bool {
        guard invitation.terms.sponsors[key.publicKey] != nil else { return false }
        let waited = timeWaited(by: node, at: context.now.boot)
        guard
            isSynchronized(trust.log, members, at: context.now.boot)
                || waited >= Self.synchronizationTimeout
        else { return false }
        let (issuer, key) = (invitation.terms.issuer, key)
        let decision = trust.update(&context) {
            $0.sponsor(node, issuer: issuer, key: key, at: $1, into: &$2)
        }
        switch decision {
        case .granted:
            context.log(.notice, "node \(node.short) joined with invitation \(issuer.short)")
            return true
        case .notYetValid, .expired:
            guard waited == .zero else { return false }
            context.log(
                .info,
                "rejected node \(node.short): invitation \(issuer.short) is not valid at this "
                    + "machine's time")
            return false
        case .alreadyMember, .unknownInvitation, .nodeRevoked, .closed, .notSponsor, .usedUp:
            return false
        }
    }

    /// Whether no peer is known to have entries that this node lacks, such as a closing or, after a
    /// restore from a backup, this node's own joins.
    private func isSynchronized(
        _ log: AdminLogInstance, _ members: [NodeID: Member], at now: BootInstant
    ) -> Bool {
        let peers = members.filter { $1.isConnected && $1.facts.release >= .hasAdminLog }.keys
        guard peers.isEmpty else { return peers.allSatisfy(log.isSynchronized) }
        return members.isEmpty || now - startedAt >= Self.synchronizationTimeout
    }
}
