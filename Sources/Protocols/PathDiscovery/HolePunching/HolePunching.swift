import MeshBase
import NetAddress

/// What ``HolePunching`` wants done with a peer, in order.
enum PunchAction {
    /// Send the peer this node's addresses.
    ///
    /// `isAnswer`: no answer is wanted. `hasOpened`: this node has the peer's addresses, and has opened
    /// its NAT for them.
    case request(isAnswer: Bool, hasOpened: Bool, over: SocketAddress)
    /// Probe an address; with `hops`, only to open the own NAT.
    case probe(SocketAddress, hops: UInt8?)
    /// The attempt failed: ``HolePunching/backOff(from:at:random:)``.
    case giveUp
}

/// Hole punching: both ends send to each other at the same time, since a NAT lets in what looks like an
/// answer.
///
/// 1. Opening: one end sends a punch request over whatever path there is; the other one answers with its
///    own. Each sends datagrams that die on the way (``openerHops``) to the addresses that it was told,
///    which opens its own NAT for them.
/// 2. Probing: an end that knows that the other one has opened probes those addresses.
///
/// Why not probe at once: a datagram that reaches the far NAT before its own end has sent leaves an entry
/// there. The far end's flow then clashes with it and gets another port (Linux conntrack, where the router
/// accepts input), and every further probe keeps that entry alive.
struct HolePunching {
    private struct Attempt {
        let startedAt: BootInstant
        var nextSend: BootInstant
        /// Rounds of probes so far; 0 while opening.
        var round = 0
        /// The peer sent its addresses, and opens its NAT for this node.
        var hasRequest = false
        /// The peer has this node's addresses, and its NAT is open for them.
        var isPeerOpen = false
    }

    private struct Peer: HasDeadline {
        var attempt: Attempt?
        /// Attempts that failed since something last changed.
        var failures = 0
        var nextAttempt = BootInstant.zero
        /// By how much its NAT counts ports up from flow to flow.
        var portStep: Int8 = 0
        /// An attempt from the node's own port failed, or a direct path broke.
        var needsExtraSocket = false
        /// For probes to where it says that it is.
        var budget = TokenBucket(burst: probeBurst, perSecond: probeRate)

        var deadline: BootInstant? { mutating get { attempt?.nextSend } }
    }

    private var peers = PeerTable<Peer>()
    /// Probes to where members say that they are: for as many of one site as try at once.
    private var targets = AddressRateLimiter(
        burst: probeBurst * Double(attemptLimit), perSecond: probeRate * 4)

    /// Enough to leave a home and its provider, too few to arrive.
    static let openerHops: UInt8 = 4
    /// For an opener to be out before what is sent next.
    static let openerTime = Duration.milliseconds(60)
    /// From request to request: a round trip through a relay of another continent.
    private static let requestInterval = Duration.milliseconds(250)
    /// A peer that has not answered a dozen requests does not know them, or the only path to it is gone:
    /// probes may still help.
    private static let openingTime = Duration.seconds(3)
    /// From each round of probes to the next; the last one ends the attempt. About eight seconds in all.
    private static let probeIntervals: [Duration] =
        Array(repeating: .milliseconds(100), count: 10)
        + Array(repeating: .milliseconds(250), count: 8)
        + Array(repeating: .seconds(1), count: 5)
    static let longestAttempt = probeIntervals.reduce(openingTime + .seconds(1), +)
    /// At once through an extra socket; then longer than routers keep an entry without an answer (30 s),
    /// and ever rarer.
    private static let retryIntervals: [Duration] = [
        .seconds(1), .seconds(40), .seconds(60), .seconds(300), .seconds(1_800),
    ]
    /// At once and by this node's own wish: an attempt fills the tables of home routers.
    private static let attemptLimit = 4

    /// From this round on, as when opening, also ports that a NAT may have given next. The opener leaves
    /// before what the peer sends from there can spoil the entry.
    private static let predictionRound = 4
    private static let predictedPorts = 8
    /// The NAT may also have given the port before those that others saw, or between them.
    private static let neighbourPorts = 4

    /// For one peer, with room for two attempts: 35 rounds at its addresses and the ports around.
    private static let probeBurst = 2_000.0
    /// Later attempts are minutes apart.
    private static let probeRate = 20.0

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
    ) -> [PunchAction] {
        peers[node, default: Peer()].attempt = Attempt(startedAt: now, nextSend: now)
        return advance(node, paths, at: now)
    }

    /// Takes the next step of the attempt with a peer.
    mutating func advance(
        _ node: NodeID, _ paths: PeerPaths, at now: BootInstant
    ) -> [PunchAction] {
        guard let attempt = peers[node]?.attempt else { return [] }
        guard !paths.hasUsableDirectPath(at: now) else {
            cancel(node)
            return []
        }
        var actions: [PunchAction] = []
        if !attempt.isPeerOpen {
            let isReachable = paths.hasUsablePath(at: now)
            if isReachable, let address = paths.selected {
                actions.append(
                    .request(isAnswer: false, hasOpened: attempt.hasRequest, over: address))
            }
            // Where no path leads to the peer there is nobody to wait for.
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

    /// Handles the punch request of a peer.
    ///
    /// - Parameters:
    ///   - source: the path by which it came.
    ///   - hasNewAddress: whether the peer names an address for which the own NAT is not open.
    mutating func handle(
        _ request: PathMessage.PunchRequest, from node: NodeID, over source: SocketAddress,
        hasNewAddress: Bool, _ paths: PeerPaths, at now: BootInstant
    ) -> [PunchAction] {
        peers[node, default: Peer()].portStep = request.portStep
        let former = peers[node]?.attempt
        guard !paths.hasUsableDirectPath(at: now) else {
            // What works here may be broken for the other end.
            guard !request.isAnswer else { return [] }
            return openers(for: node, paths) + [
                .request(isAnswer: true, hasOpened: former?.hasRequest ?? true, over: source)
            ]
        }
        var attempt = former ?? Attempt(startedAt: now, nextSend: now)
        // This node has probed without a request, or the peer begins anew.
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

    /// Ends an attempt that failed; the next one comes after a pause, from an extra socket.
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

    // MARK: - Where to

    /// Probes that open the own NAT for a peer.
    private func openers(for node: NodeID, _ paths: PeerPaths) -> [PunchAction] {
        addresses(of: node, paths, isPredicting: true).map { address in
            // Nothing of a private network is behind a NAT of ours.
            .probe(address, hops: address.ip.isPrivate ? nil : Self.openerHops)
        }
    }

    private func addresses(
        of node: NodeID, _ paths: PeerPaths, isPredicting: Bool
    ) -> [SocketAddress] {
        var result = paths.candidates
        for address in paths.provenAddresses where !result.contains(address) {
            result.append(address)
        }
        guard isPredicting else { return result }
        let offsets = Self.portOffsets(step: peers[node]?.portStep ?? 0)
        // The paths that there are keep some room.
        let limit = PeerPaths.pathLimit - 8
        for base in paths.candidates where base.ip.isIPv4 && !base.ip.isPrivate {
            for offset in offsets where result.count < limit {
                let port = Int(base.port) + offset
                guard (1...65_535).contains(port) else { continue }
                let address = SocketAddress(ip: base.ip, port: UInt16(port))
                if !result.contains(address) { result.append(address) }
            }
        }
        return Array(result.prefix(limit))
    }

    /// By how much predicted ports differ from one that others saw.
    private static func portOffsets(step: Int8) -> [Int] {
        let stride = step == 0 ? 1 : Int(step)
        let ahead = (1...predictedPorts).map { $0 * stride }
        let around = (1...neighbourPorts).flatMap { [$0, -$0] }
        return ahead + around.filter { !ahead.contains($0) }
    }

    /// Spends a probe to an address that a peer named; it may be somebody else's.
    ///
    /// - Returns: false when there is none left.
    mutating func spendProbe(
        to target: SocketAddress, of node: NodeID, at now: BootInstant,
        random: inout SeededGenerator
    ) -> Bool {
        peers[node, default: Peer()].budget.spend(at: now)
            && targets.spend(for: target, at: now, random: &random)
    }

    // MARK: - What others find out

    func needsExtraSocket(for node: NodeID) -> Bool { peers[node]?.needsExtraSocket == true }

    func isUnderWay(with node: NodeID) -> Bool { peers[node]?.attempt != nil }

    func hasFailed(with node: NodeID) -> Bool { peers[node].map { $0.failures > 0 } ?? false }

    /// A direct path answers.
    mutating func succeed(with node: NodeID) {
        peers[node]?.attempt = nil
        peers[node]?.failures = 0
        peers[node]?.needsExtraSocket = false
    }

    /// A direct path broke: one of the ends moved, or a router forgot the flow.
    mutating func pathBroke(to node: NodeID) {
        forgetFailures(with: node)
        peers[node, default: Peer()].needsExtraSocket = true
    }

    /// What failed before says nothing about the next attempt, which may begin at once.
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

    /// Begins an attempt under way anew: the peer has to learn of another address, and open for it.
    mutating func restart(_ node: NodeID, at now: BootInstant) {
        guard let attempt = peers[node]?.attempt else { return }
        peers[node]?.attempt = Attempt(
            startedAt: now, nextSend: now, hasRequest: attempt.hasRequest)
    }

    mutating func remove(_ node: NodeID) { peers[node] = nil }

    func fingerprint(into hash: inout Fingerprint) {
        for (node, peer) in peers.sorted(by: { $0.key < $1.key }) {
            hash.mix(node)
            hash.mix(peer.attempt?.nextSend)
            hash.mix(peer.attempt?.hasRequest == true)
            hash.mix(peer.attempt?.isPeerOpen == true)
            hash.mix(peer.failures)
        }
    }
}
