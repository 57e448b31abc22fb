import MeshBase
import NetAddress

/// An action that ``HolePunching`` requests for a peer, in order.
enum HolePunchAction {
    /// Send this node's addresses to the peer.
    ///
    /// `isAnswer`: no response is expected. `hasOpened`: this node has the peer's addresses and has
    /// opened its NAT for them.
    case request(isAnswer: Bool, hasOpened: Bool, over: SocketAddress)
    /// Probe an address. With a `hops` limit, the probe only opens the local NAT.
    case probe(SocketAddress, hops: UInt8?)
    /// The attempt failed; call ``HolePunching/backOff(from:at:random:)``.
    case giveUp
}

/// UDP hole punching: both nodes send at the same time, so that each NAT treats the incoming
/// packets as replies.
///
/// 1. Opening: one node sends a punch request over any existing path, and the peer responds with
///    its own. Each sends low-TTL datagrams (``openerTTL``) to the other's addresses, which opens
///    its own NAT.
/// 2. Probing: once a node knows that the peer's NAT is open, it probes those addresses.
///
/// Probing immediately would fail. A datagram that reaches the remote NAT before the peer has sent
/// creates an entry there (Linux conntrack, on a router that accepts input). The peer's flow then
/// collides with it and gets a different port, and each further probe keeps the entry alive.
struct HolePunching {
    private struct Attempt {
        let startedAt: BootInstant
        var nextSend: BootInstant
        /// Rounds of probes so far; 0 while opening.
        var round = 0
        /// The peer sent its addresses and is opening its NAT for this node.
        var hasRequest = false
        /// The peer has this node's addresses, and its NAT is open for them.
        var isPeerOpen = false
    }

    private struct Peer: HasDeadline {
        var attempt: Attempt?
        /// Failed attempts since the last change of addresses or paths.
        var failures = 0
        var nextAttempt = BootInstant.zero
        /// The port increment of the peer's NAT between flows.
        var portStep: Int8 = 0
        /// An attempt from the main port failed, or a direct path broke.
        var needsExtraSocket = false
        /// Limits probes to the addresses that the peer advertises.
        var budget = RateLimit()

        var deadline: BootInstant? { mutating get { attempt?.nextSend } }
    }

    private var peers = PeerTable<Peer>()
    /// Limits probes per destination, sized for the most concurrent attempts to one site.
    private var targets = AddressRateLimiter(
        burst: probeBurst * attemptLimit, perSecond: probeRate * 4)

    /// A TTL that gets past the home router and the ISP's NAT, but expires before the peer's NAT.
    static let openerTTL: UInt8 = 4
    /// The time for a low-TTL probe to pass the NAT before the next packet is sent.
    static let openerTime = Duration.milliseconds(60)
    /// The retransmission interval of requests: one RTT through a relay on another continent.
    private static let requestInterval = Duration.milliseconds(250)
    /// A peer that ignores a dozen requests does not support them, or the only path is down.
    /// Probing may still succeed.
    private static let openingTime = Duration.seconds(3)
    /// The intervals between probe rounds, about eight seconds in total. The last one ends the
    /// attempt.
    private static let probeIntervals: [Duration] =
        Array(repeating: .milliseconds(100), count: 10)
        + Array(repeating: .milliseconds(250), count: 8)
        + Array(repeating: .seconds(1), count: 5)
    static let longestAttempt = probeIntervals.reduce(openingTime + .seconds(1), +)
    /// The first retry is immediate, from an extra socket. Later ones back off, starting above the
    /// 30 s for which routers keep an unreplied entry.
    private static let retryIntervals: [Duration] = [
        .seconds(1), .seconds(40), .seconds(60), .seconds(300), .seconds(1_800),
    ]
    /// Concurrent locally initiated attempts. Each one fills the connection table of a home router.
    private static let attemptLimit = 4

    /// From this round on, predicted ports are probed too. The opening phase always includes them,
    /// so that the mapping exists before the peer sends from such a port.
    private static let predictionRound = 4
    private static let predictedPorts = 8
    /// The NAT may also have assigned a port below or between the observed ones.
    private static let neighborPorts = 4

    /// Per peer, enough for two attempts: 35 rounds to its addresses and the nearby ports.
    private static let probeBurst = 2_000
    /// Later attempts are minutes apart.
    private static let probeRate = 20

    var deadline: BootInstant? { peers.deadline }

    func due(at now: BootInstant) -> [NodeID] { peers.due(at: now) }

    func isDue(_ node: NodeID, at now: BootInstant) -> Bool { peers.isDue(node, at: now) }

    // MARK: - Attempts

    /// Whether an attempt with a peer may begin.
    func mayBegin(with node: NodeID, _ paths: PeerPaths, at now: BootInstant) -> Bool {
        let peer = peers[node]
        return !paths.hasUsableDirectPath(at: now) && peer?.attempt == nil
            && peer?.nextAttempt ?? .zero <= now
            && (paths.hasUsablePath(at: now) || !paths.candidates.isEmpty)
            && peers.values.count { $0.attempt != nil } < Self.attemptLimit
    }

    mutating func begin(
        with node: NodeID, _ paths: PeerPaths, at now: BootInstant
    ) -> [HolePunchAction] {
        peers[node, default: Peer()].attempt = Attempt(startedAt: now, nextSend: now)
        return advance(node, paths, at: now)
    }

    /// Runs the next step of the attempt with a peer.
    mutating func advance(
        _ node: NodeID, _ paths: PeerPaths, at now: BootInstant
    ) -> [HolePunchAction] {
        guard let attempt = peers[node]?.attempt else { return [] }
        guard !paths.hasUsableDirectPath(at: now) else {
            cancel(node)
            return []
        }
        var actions: [HolePunchAction] = []
        if !attempt.isPeerOpen {
            let isReachable = paths.hasUsablePath(at: now)
            if isReachable, let address = paths.selected {
                actions.append(
                    .request(isAnswer: false, hasOpened: attempt.hasRequest, over: address))
            }
            // Without a path to the peer, there is no response to wait for.
            if isReachable || attempt.hasRequest, now - attempt.startedAt < Self.openingTime {
                peers[node]?.attempt?.nextSend = now + Self.requestInterval
                return actions + openers(for: node, paths)
            }
        }
        guard attempt.round < Self.probeIntervals.count else { return actions + [.giveUp] }
        peers[node]?.attempt?.nextSend = now + Self.probeIntervals[attempt.round]
        peers[node]?.attempt?.round += 1
        return actions
            + addresses(
                of: node, paths, isPredicting: attempt.round >= Self.predictionRound
            ).map { .probe($0, hops: nil) }
    }

    /// Handles a peer's punch request.
    ///
    /// - Parameters:
    ///   - source: the path on which the request arrived.
    ///   - hasNewAddress: whether the request lists an address for which the local NAT is not open.
    mutating func handle(
        _ request: PathMessage.PunchRequest, from node: NodeID, over source: SocketAddress,
        hasNewAddress: Bool, _ paths: PeerPaths, at now: BootInstant
    ) -> [HolePunchAction] {
        peers[node, default: Peer()].portStep = request.portStep
        let former = peers[node]?.attempt
        guard !paths.hasUsableDirectPath(at: now) else {
            // The path may be broken from the peer's side.
            guard !request.isAnswer else { return [] }
            return openers(for: node, paths) + [
                .request(isAnswer: true, hasOpened: former?.hasRequest ?? true, over: source)
            ]
        }
        var attempt = former ?? Attempt(startedAt: now, nextSend: now)
        // Restart if this node probed without a request, or if the peer has started a new attempt.
        let isOutdated =
            !attempt.hasRequest
            || !request.isAnswer && !request.hasOpened
                && now - attempt.startedAt > Self.openingTime
        if attempt.round > 0, isOutdated { attempt = Attempt(startedAt: now, nextSend: now) }
        let isOpen = attempt.hasRequest && !hasNewAddress
        attempt.hasRequest = true
        attempt.isPeerOpen = attempt.isPeerOpen || request.hasOpened
        if attempt.round == 0 {
            attempt.nextSend =
                now
                + (!attempt.isPeerOpen ? Self.requestInterval : isOpen ? .zero : Self.openerTime)
        }
        peers[node]?.attempt = attempt
        var actions = isOpen ? [] : openers(for: node, paths)
        if !request.isAnswer {
            actions.append(.request(isAnswer: attempt.isPeerOpen, hasOpened: true, over: source))
        }
        return actions
    }

    /// Ends a failed attempt and schedules the next one, which uses an extra socket.
    mutating func backOff(
        from node: NodeID, at now: BootInstant, random: inout SeededGenerator
    ) {
        guard var peer = peers[node] else { return }
        let pause = Self.retryIntervals[min(peer.failures, Self.retryIntervals.count - 1)]
        peer.attempt = nil
        peer.failures += 1
        peer.needsExtraSocket = true
        peer.nextAttempt = now + pause + random.duration(in: .zero...(pause / 8))
        peers[node] = peer
    }

    // MARK: - Probe targets

    /// Returns the probes that open the local NAT for a peer.
    private func openers(for node: NodeID, _ paths: PeerPaths) -> [HolePunchAction] {
        addresses(of: node, paths, isPredicting: true).map { address in
            // The local NAT is not on the path to a private address.
            .probe(address, hops: address.ip.isInternal ? nil : Self.openerTTL)
        }
    }

    private func addresses(
        of node: NodeID, _ paths: PeerPaths, isPredicting: Bool
    ) -> [SocketAddress] {
        var result = paths.candidates
        for address in paths.provenAddresses where !result.contains(address) {
            result.append(address)
        }
        // A peer behind a NAT has a local and an external address. Guesses for any other peer would
        // only use up the local NAT's ports, which another peer may be predicting.
        guard isPredicting, paths.candidates.count(where: \.ip.isIPv4) > 1 else { return result }
        let offsets = Self.portOffsets(step: peers[node]?.portStep ?? 0)
        // Leave room for existing paths.
        let limit = PeerPaths.pathLimit - 8
        for base in paths.candidates where base.ip.isIPv4 && !base.ip.isInternal {
            for offset in offsets where result.count < limit {
                let port = Int(base.port) + offset
                guard (1...65_535).contains(port) else { continue }
                let address = SocketAddress(ip: base.ip, port: UInt16(port))
                if !result.contains(address) { result.append(address) }
            }
        }
        return Array(result.prefix(limit))
    }

    /// Returns the offsets of predicted ports from an observed port.
    private static func portOffsets(step: Int8) -> [Int] {
        let stride = step == 0 ? 1 : Int(step)
        let ahead = (1...predictedPorts).map { $0 * stride }
        let around = (1...neighborPorts).flatMap { [$0, -$0] }
        return ahead + around.filter { !ahead.contains($0) }
    }

    /// Rate-limits a probe to an address that a peer advertised, which may belong to a third party.
    ///
    /// - Returns: `false` if the budget is exhausted.
    mutating func spendProbe(
        to target: SocketAddress, of node: NodeID, at now: BootInstant,
        random: inout SeededGenerator
    ) -> Bool {
        peers[node, default: Peer()].budget.spend(
            at: now, interval: .seconds(1) / Self.probeRate, burst: Self.probeBurst)
            && targets.spend(for: target, at: now, random: &random)
    }

    // MARK: - State and external events

    func needsExtraSocket(for node: NodeID) -> Bool { peers[node]?.needsExtraSocket == true }

    func isUnderWay(with node: NodeID) -> Bool { peers[node]?.attempt != nil }

    func hasFailed(with node: NodeID) -> Bool { peers[node].map { $0.failures > 0 } ?? false }

    /// Records that a direct path works.
    mutating func succeed(with node: NodeID) {
        peers[node]?.attempt = nil
        peers[node]?.failures = 0
        peers[node]?.needsExtraSocket = false
    }

    /// Records that a direct path broke, because an address changed or a NAT mapping expired.
    mutating func pathBroke(to node: NodeID) {
        forgetFailures(with: node)
        peers[node, default: Peer()].needsExtraSocket = true
    }

    /// Resets the backoff, so that the next attempt can start immediately.
    mutating func forgetFailures(with node: NodeID) {
        peers[node]?.failures = 0
        allowAttempt(with: node)
    }

    mutating func allowAttempt(with node: NodeID) { peers[node]?.nextAttempt = .zero }

    /// - Returns: whether this node had probed already.
    @discardableResult
    mutating func cancel(_ node: NodeID) -> Bool {
        guard let attempt = peers[node]?.attempt else { return false }
        peers[node]?.attempt = nil
        return attempt.round > 0
    }

    /// Restarts a running attempt, so that the peer learns a new address and opens its NAT for it.
    mutating func restart(_ node: NodeID, at now: BootInstant) {
        guard let attempt = peers[node]?.attempt else { return }
        peers[node]?.attempt = Attempt(
            startedAt: now, nextSend: now, hasRequest: attempt.hasRequest)
    }

    mutating func remove(_ node: NodeID) { peers[node] = nil }
}
