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

    /// A join that this node is ready to sponsor.
    package struct Request {
        let node: NodeID
        let issuer: NodeID
        let isFirstAttempt: Bool

        package init(node: NodeID, issuer: NodeID, isFirstAttempt: Bool) {
            (self.node, self.issuer, self.isFirstAttempt) = (node, issuer, isFirstAttempt)
        }
    }

    /// The response to an invited node's hello: `notice`, unless this node grants `request`.
    typealias Response = (notice: JoinNotice, request: Request?)

    /// Handles the hello of a node that this node does not accept.
    mutating func receive(
        _ hello: RejectedContact, _ trust: Trust, _ members: [NodeID: Member],
        _ context: inout StepContext
    ) -> Response? {
        guard let certificate = try? MembershipCertificate(decoding: hello.credential),
            let invitation = openInvitation(of: certificate, trust.rules)
        else { return nil }
        guard allowsHello(of: invitation.terms.issuer, at: context.now.boot) else {
            context.drop("join rate limit")
            return nil
        }
        return forward(hello, with: invitation, trust.log, members, &context)
    }

    /// Handles a hello that a member forwarded. The member is not trusted to have verified it.
    mutating func receiveForwarded(
        _ body: [UInt8], _ paths: PathFinder, _ trust: Trust, _ members: [NodeID: Member],
        _ context: inout StepContext
    ) -> Request? {
        guard PathFinder.isHello(body) else {
            context.drop("malformed frame")
            return nil
        }
        guard allowsForwardedHello(at: context.now.boot) else {
            context.drop("join rate limit")
            return nil
        }
        guard let credential = paths.credential(inHello: body),
            let certificate = try? MembershipCertificate(decoding: credential)
        else {
            context.drop("malformed frame")
            return nil
        }
        guard let invitation = openInvitation(of: certificate, trust.rules) else { return nil }
        return request(
            for: certificate.nodeID, with: invitation, trust.log, members, at: context.now.boot)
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
    private mutating func forward(
        _ hello: RejectedContact, with invitation: Invitation, _ log: AdminLogInstance,
        _ members: [NodeID: Member], _ context: inout StepContext
    ) -> Response {
        let available = log.state.availableSponsors(of: invitation)
        guard !available.isEmpty else { return (.usedUp, nil) }
        let node = hello.peer.node
        let chosen = chooseSponsor(for: node, among: available, members, at: context.now.boot)
        var own: Request?
        if chosen == key.publicKey {
            own = request(for: node, with: invitation, log, members, at: context.now.boot)
        } else if let chosen {
            // Only the sponsor's clock decides, so the hello is forwarded whatever this one shows.
            context.emit(.frame(ControlFrame(kind: .join, body: hello.body), to: chosen))
        }
        let (validity, now) = (invitation.terms.validity, context.now.wall.seconds)
        if now < validity.lowerBound { return (.notYetValid, own) }
        if now > validity.upperBound { return (.expired, own) }
        return (chosen == nil ? .noSponsor : .forwarded, own)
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

    /// Returns `nil` if this node is no sponsor, or still waits for its peers' logs.
    private mutating func request(
        for node: NodeID, with invitation: Invitation, _ log: AdminLogInstance,
        _ members: [NodeID: Member], at now: BootInstant
    ) -> Request? {
        guard log.state.sponsors(of: invitation).contains(key.publicKey) else { return nil }
        let waited = timeWaited(by: node, at: now)
        guard isSynchronized(log, members, at: now) || waited >= Self.synchronizationTimeout else {
            return nil
        }
        return Request(node: node, issuer: invitation.terms.issuer, isFirstAttempt: waited == .zero)
    }

    /// Whether no peer is known to have entries that this node lacks, such as a closing or, after a
    /// restore from a backup, this node's own joins.
    private func isSynchronized(
        _ log: AdminLogInstance, _ members: [NodeID: Member], at now: BootInstant
    ) -> Bool {
        let peers = members.filter { $1.isConnected && $1.facts.areKnown }.keys
        guard peers.isEmpty else { return peers.allSatisfy(log.isSynchronized) }
        return members.isEmpty || now - startedAt >= Self.synchronizationTimeout
    }
}

extension Trust {
    /// Stores and publishes a `join` entry, signed with `key`.
    ///
    /// - Returns: whether this node granted a use.
    @discardableResult
    package mutating func sponsor(
        _ request: Joins.Request, key: SigningKey, _ context: inout StepContext
    )
        -> Bool
    {
        let (node, issuer) = (request.node, request.issuer)
        switch update(&context, { $0.sponsor(node, issuer: issuer, key: key, at: $1, into: &$2) }) {
        case .granted:
            context.log(.notice, "node \(node.short) joined with invitation \(issuer.short)")
            return true
        case .notYetValid, .expired:
            guard request.isFirstAttempt else { return false }
            context.log(
                .info,
                "rejected node \(node.short): invitation \(issuer.short) is not valid at this "
                    + "machine's time")
            return false
        case .alreadyMember, .unknownInvitation, .nodeRevoked, .closed, .notSponsor, .usedUp:
            return false
        }
    }
}
