import MeshBase
import NetAddress

// How two running nodes with the same key (clones) detect each other and decide which one keeps it:
// 1. A node sends signed claims at startup, to an address whose hello has its own key, and to a
//    member that requests one because two runs of the node alternate.
// 2. A member forwards each claim to the other addresses at which it has seen that node.
// 3. A clone responds with its own claim, which echoes the stamp of the first.
// 4. The node with the lower rank concedes.
//
// A claim must be signed with the node's own key and carry a fresh echo, so neither another member
// nor a replay can make a node concede.
extension PathFinder {
    /// How long a node that may be a copy contacts no member: three claims and their responses.
    package static let quietTime = Duration.seconds(1)
    /// A node that reaches no member in this time was isolated during its search.
    private static let firstContactTime = Duration.milliseconds(1_500)
    /// A claim that echoes an older stamp may come from a clone that has stopped since.
    private static let echoLifetime = Duration.seconds(5)

    // MARK: - Node interface

    /// Sends claims to `addresses`, to all candidates, and to those that are added until `end`.
    package mutating func searchForClones(
        at addresses: [SocketAddress], until end: BootInstant, now: BootInstant
    ) {
        clones.searchUntil = end
        clones.retry = (now + Self.firstContactTime, addresses)
        for address in addresses + firstContact.addresses.map(\.address) {
            clones.probe(address, at: now)
        }
    }

    /// Until this instant the node exchanges nothing but claims; `nil` if it is not quiet.
    package var quietUntil: BootInstant? {
        get { clones.quietUntil }
        set { clones.quietUntil = newValue }
    }

    /// Whether a clone is running that has neither conceded nor outranked this node yet.
    package var hasRival: Bool { !clones.rivals.isEmpty }

    package var hasCloneEvents: Bool { !clones.events.isEmpty }

    /// Returns the events since the last call.
    package mutating func takeCloneEvents() -> [CloneEvent] {
        defer { clones.events = [] }
        return clones.events
    }

    /// Notifies `members` that this run has given up the identity, so that they drop its sessions.
    package mutating func announceConcession(to members: [NodeID], _ context: inout PathContext) {
        for address in members.compactMap({ peers[$0]?.selected }) {
            sendClaim(to: address, echo: .none, isConcession: true, &context)
        }
    }

    // MARK: - Sending

    mutating func sendDueClaims(_ context: inout PathContext) {
        guard let due = clones.deadline, due <= context.now else { return }
        if let end = clones.quietUntil, end <= context.now { clones.quietUntil = nil }
        for (address, echo) in clones.takeDueClaims(at: context.now) {
            sendClaim(to: address, echo: echo, &context)
        }
    }

    private mutating func sendClaim(
        to address: SocketAddress, echo: IdentityClaim.Stamp, isConcession: Bool = false,
        _ context: inout PathContext
    ) {
        let claim = IdentityClaim(
            node: localNode,
            stamp: IdentityClaim.Stamp(bootNonce: configuration.bootNonce, instant: context.now),
            echo: echo, isConcession: isConcession, rank: seniority.rank(at: context.now),
            hostname: configuration.hostname)
        let body = claim.encode(meshID: configuration.meshID, key: configuration.signingKey)
        sendCounted(
            configuration.keys.sealContact(.claim, body, random: &context.random), to: address,
            &context)
    }

    private mutating func sendCounted(
        _ datagram: [UInt8], to address: SocketAddress, _ context: inout PathContext
    ) {
        sentBytes["identity claim", default: 0] += UInt64(datagram.count)
        context.act(.send(datagram, to: address))
    }

    // MARK: - Receiving

    /// Whether to ignore a member's datagram, since any response could move the member's path away
    /// from the original. A node that started in isolation repeats its search at its first contact.
    mutating func defersContact(from source: SocketAddress, at now: BootInstant) -> Bool {
        if let retry = clones.retry, retry.after <= now {
            clones.quietUntil = now + Self.quietTime
            searchForClones(at: retry.addresses, until: now + Self.quietTime, now: now)
        }
        clones.retry = nil
        guard clones.quietUntil != nil else { return false }
        clones.probe(source, at: now)
        return true
    }

    mutating func receiveClaimRequest(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) throws(PathDropReason) {
        guard configuration.keys.openContact(datagram)?.count == IdentityClaim.paddedSize else {
            throw .unauthenticated
        }
        try replayLimits.admitMessage(
            datagram, from: source, at: context.now, random: &context.random)
        sendClaim(to: source, echo: .none, &context)
    }

    mutating func receiveClaim(
        _ datagram: [UInt8], from source: SocketAddress, _ context: inout PathContext
    ) throws(PathDropReason) {
        guard let body = configuration.keys.openContact(datagram),
            let claim = IdentityClaim.decode(
                body, meshID: configuration.meshID,
                isKnown: { $0 == localNode || peers[$0] != nil })
        else { throw .unauthenticated }
        guard claim.stamp.bootNonce != configuration.bootNonce || claim.node != localNode else {
            throw .ownMessage
        }
        guard !clones.hasConceded(claim.stamp.bootNonce) else { throw .replayed }
        try replayLimits.admitMessage(
            datagram, from: source, at: context.now, random: &context.random)
        if claim.node == localNode {
            handleClone(claim, from: source, &context)
        } else {
            // Two nodes that both started in isolation are then quiet at the same time.
            if clones.retry != nil { _ = defersContact(from: source, at: context.now) }
            forward(claim, datagram, from: source, &context)
        }
    }

    private mutating func handleClone(
        _ claim: IdentityClaim, from source: SocketAddress, _ context: inout PathContext
    ) {
        let now = context.now
        let isFresh =
            claim.echo.bootNonce == configuration.bootNonce && claim.echo.instant <= now
            && now - claim.echo.instant < Self.echoLifetime
        guard isFresh else {
            // A member forwards a claim to every clone. Responding to one that is meant for a third
            // clone would never end.
            guard claim.echo == .none, !claim.isConcession else { return }
            sendClaim(to: source, echo: claim.stamp, &context)
            return
        }
        let clone = Clone(hostname: claim.hostname, address: source)
        if claim.isConcession {
            clones.recordConcession(of: claim.stamp.bootNonce)
            clones.events.append(.conceded(clone))
        } else if (claim.rank, claim.stamp.bootNonce)
            > (seniority.rank(at: now), configuration.bootNonce)
        {
            sendClaim(to: source, echo: claim.stamp, isConcession: true, &context)
            clones.events.append(.outranked(by: clone))
        } else {
            clones.recordRival(claim.stamp, at: source, now: now)
        }
    }

    // MARK: - Clones of members

    /// Forwards a member's claim to the other addresses at which that member has been seen.
    private mutating func forward(
        _ claim: IdentityClaim, _ datagram: [UInt8], from source: SocketAddress,
        _ context: inout PathContext
    ) {
        let node = claim.node
        if let selected = peers[node]?.selected { clones.recordSighting(of: node, at: selected) }
        clones.recordSighting(of: node, at: source)
        let others = clones.addresses(of: node).filter { $0 != source }
        for address in others { sendCounted(datagram, to: address, &context) }
        if claim.isConcession, messages.hasAccepted(claim.stamp.bootNonce, of: node) {
            clones.recordConcession(of: claim.stamp.bootNonce)
            clones.events.append(.memberCopyConceded(node, elsewhere: others))
        }
    }

    /// Requests claims from a member if the run that has just proved to be alive at `source` was
    /// replaced by another one before. A restart never brings a run back, so these are clones.
    mutating func requestClaimsIfReplaced(
        _ bootNonce: UInt64, of node: NodeID, at source: SocketAddress, _ context: inout PathContext
    ) {
        guard messages.wasReplaced(bootNonce, of: node) else { return }
        if let selected = peers[node]?.selected { clones.recordSighting(of: node, at: selected) }
        clones.recordSighting(of: node, at: source)
        let padding = [UInt8](repeating: 0, count: IdentityClaim.paddedSize)
        sendCounted(
            configuration.keys.sealContact(.claimRequest, padding, random: &context.random),
            to: source, &context)
    }
}
