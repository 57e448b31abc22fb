import MeshBase
import NetAddress

/// How two running nodes with the same key (clones) detect each other and decide which one keeps it.
///
/// 1. A node sends signed claims at startup, to an address whose hello has its own key, and to a
///    member that requests one because two runs of the node alternate.
/// 2. A member forwards each claim to the other addresses at which it has seen that node.
/// 3. A clone responds with its own claim, which echoes the stamp of the first.
/// 4. The node with the lower rank concedes.
///
/// A claim must be signed with the node's own key and carry a fresh echo, so neither another member
/// nor a replay can make a node concede.
struct CloneDetector {
    /// A node that reaches no member in this time was isolated during its search.
    private static let firstContactTime: Duration = .milliseconds(1_500)
    /// A claim that echoes an older stamp may come from a clone that has stopped since.
    private static let echoLifetime: Duration = .seconds(5)
    private static let counter: String = "identity claim"

    var table: CloneTable = CloneTable()
    var seniority: Seniority = Seniority()
    /// Until this time the node contacts no member, so that a copy cannot take over a path or
    /// session.
    var quietUntil: BootInstant?
    var events: [CloneEvent] = []
    /// Until this time every new candidate address is probed.
    private var searchUntil: BootInstant = .zero
    /// Where to search again if the first search reached no member; `nil` after the first contact.
    private var retry: (after: BootInstant, addresses: [SocketAddress])?

    var deadline: BootInstant? { earlier(quietUntil, table.deadline) }

    mutating func search(
        at addresses: [SocketAddress], and candidates: HelloScheduler, until end: BootInstant,
        now: BootInstant
    ) {
        searchUntil = end
        retry = (now + Self.firstContactTime, addresses)
        for address in addresses + candidates.addresses.map(\.address) {
            table.probe(address, at: now)
        }
    }

    mutating func noteCandidate(_ address: SocketAddress, at now: BootInstant) {
        if now < searchUntil { table.probe(address, at: now) }
    }

    /// Whether to ignore a member's datagram, since any response could move the member's path away
    /// from the original. A node that started in isolation repeats its search at its first contact.
    mutating func defersContact(
        from source: SocketAddress, candidates: HelloScheduler, at now: BootInstant
    ) -> Bool {
        if let retry, retry.after <= now {
            let end = now + PathFinder.quietTime
            quietUntil = end
            search(at: retry.addresses, and: candidates, until: end, now: now)
        }
        retry = nil
        guard quietUntil != nil else { return false }
        table.probe(source, at: now)
        return true
    }

    // MARK: - This node's clones

    mutating func sendDueClaims(_ wire: inout PathWire, _ context: inout PathContext) {
        guard let due = deadline, due <= context.now else { return }
        if let end = quietUntil, end <= context.now { quietUntil = nil }
        for (address, echo) in table.takeDueClaims(at: context.now) {
            sendClaim(to: address, echo: echo, &wire, &context)
        }
    }

    func sendClaim(
        to address: SocketAddress, echo: IdentityClaim.Stamp, isConcession: Bool = false,
        _ wire: inout PathWire, _ context: inout PathContext
    ) {
        let own = wire.configuration
        let claim = IdentityClaim(
            node: own.node,
            stamp: IdentityClaim.Stamp(bootNonce: own.bootNonce, instant: context.now), echo: echo,
            isConcession: isConcession, rank: seniority.rank(at: context.now),
            hostname: own.hostname)
        let body = claim.encode(meshID: own.meshID, key: own.signingKey)
        let datagram = wire.sealContact(.claim, body, as: Self.counter, random: &context.random)
        context.act(.send(datagram, to: address))
    }

    func receiveRequest(
        _ datagram: [UInt8], from source: SocketAddress, _ wire: inout PathWire,
        _ context: inout PathContext
    ) throws(PathDropReason) {
        guard wire.configuration.keys.openContact(datagram)?.count == IdentityClaim.paddedSize
        else { throw .unauthenticated }
        try wire.replayLimits.admitMessage(
            datagram, from: source, at: context.now, random: &context.random)
        sendClaim(to: source, echo: .none, &wire, &context)
    }

    mutating func receiveClaim(
        _ datagram: [UInt8], from source: SocketAddress, among peers: PeerTable<PeerPaths>,
        candidates: HelloScheduler, _ wire: inout PathWire, _ context: inout PathContext
    ) throws(PathDropReason) {
        let own = wire.configuration
        guard let body = own.keys.openContact(datagram),
            let claim = IdentityClaim.decode(
                body, meshID: own.meshID, isKnown: { $0 == own.node || peers[$0] != nil })
        else { throw .unauthenticated }
        guard claim.stamp.bootNonce != own.bootNonce || claim.node != own.node else {
            throw .ownMessage
        }
        guard !table.hasConceded(claim.stamp.bootNonce) else { throw .replayed }
        try wire.replayLimits.admitMessage(
            datagram, from: source, at: context.now, random: &context.random)
        guard claim.node != own.node else {
            return handleClone(claim, from: source, &wire, &context)
        }
        // Two nodes that both started in isolation are then quiet at the same time.
        if retry != nil { _ = defersContact(from: source, candidates: candidates, at: context.now) }
        forward(claim, datagram, from: source, among: peers, &wire, &context)
    }

    private mutating func handleClone(
        _ claim: IdentityClaim, from source: SocketAddress, _ wire: inout PathWire,
        _ context: inout PathContext
    ) {
        let (now, bootNonce) = (context.now, wire.configuration.bootNonce)
        let isFresh =
            claim.echo.bootNonce == bootNonce && claim.echo.instant <= now
            && now - claim.echo.instant < Self.echoLifetime
        guard isFresh else {
            // A member forwards a claim to every clone. Responding to one that is meant for a third
            // clone would never end.
            guard claim.echo == .none, !claim.isConcession else { return }
            return sendClaim(to: source, echo: claim.stamp, &wire, &context)
        }
        let clone = Clone(hostname: claim.hostname, address: source)
        if claim.isConcession {
            table.recordConcession(of: claim.stamp.bootNonce)
            events.append(.conceded(clone))
        } else if (claim.rank, claim.stamp.bootNonce) > (seniority.rank(at: now), bootNonce) {
            sendClaim(to: source, echo: claim.stamp, isConcession: true, &wire, &context)
            events.append(.outranked(by: clone))
        } else {
            table.recordRival(claim.stamp, at: source, now: now)
        }
    }

    // MARK: - Clones of members

    /// Forwards a member's claim to the other addresses at which that member has been seen.
    private mutating func forward(
        _ claim: IdentityClaim, _ datagram: [UInt8], from source: SocketAddress,
        among peers: PeerTable<PeerPaths>, _ wire: inout PathWire, _ context: inout PathContext
    ) {
        let node = claim.node
        recordSightings(of: node, at: source, among: peers)
        let others = table.addresses(of: node).filter { $0 != source }
        for address in others {
            context.act(.send(wire.counting(datagram, as: Self.counter), to: address))
        }
        if claim.isConcession, wire.messages.hasAccepted(claim.stamp.bootNonce, of: node) {
            table.recordConcession(of: claim.stamp.bootNonce)
            events.append(.memberCopyConceded(node, elsewhere: others))
        }
    }

    /// Requests claims from a member if the run that has just proved to be alive at `source` was
    /// replaced by another one before. A restart never brings a run back, so these are clones.
    mutating func requestClaimsIfReplaced(
        _ bootNonce: UInt64, of node: NodeID, at source: SocketAddress,
        among peers: PeerTable<PeerPaths>, _ wire: inout PathWire, _ context: inout PathContext
    ) {
        guard wire.messages.wasReplaced(bootNonce, of: node) else { return }
        recordSightings(of: node, at: source, among: peers)
        let padding = [UInt8](repeating: 0, count: IdentityClaim.paddedSize)
        let request = wire.sealContact(
            .claimRequest, padding, as: Self.counter, random: &context.random)
        context.act(.send(request, to: source))
    }

    private mutating func recordSightings(
        of node: NodeID, at source: SocketAddress, among peers: PeerTable<PeerPaths>
    ) {
        if let selected = peers[node]?.selected { table.recordSighting(of: node, at: selected) }
        table.recordSighting(of: node, at: source)
    }
}
