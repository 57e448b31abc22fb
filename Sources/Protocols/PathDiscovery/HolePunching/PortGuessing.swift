import MeshBase
import NetAddress

/// An action that ``PortGuessing`` requests.
enum PortGuessingAction {
    /// Send this handshake step and this node's address to the peer.
    case send(PathMessage.PortGuessingStep, SocketAddress)
    /// Send a probe with each ID to its address.
    case guess([(target: SocketAddress, id: UInt64)])
    /// Call ``PortGuessing/end(at:)``.
    case end
}

/// Traverses a symmetric NAT by guessing ports, using the birthday paradox.
///
/// The node behind the symmetric NAT (the opener) opens 256 sockets, each with a NAT mapping to the
/// peer. The peer (the guesser), whose mapping is stable, probes 512 of the 64,512 ports at random.
/// One attempt succeeds 87% of the time, and two attempts 98%.
///
/// 1. The opener sends an offer through their relay.
/// 2. The guesser accepts, with its address. The opener opens its sockets and sends a low-TTL
///    datagram from each.
/// 3. The opener reports that it is ready, and the guesser probes the ports.
/// 4. A port that responds becomes a path, and all other sockets are closed.
///
/// This strains the connection tables of home routers, so both nodes must enable it. A node runs
/// one attempt at a time and at most one per minute. After two attempts with a peer it waits 30
/// minutes, unless its network changes.
struct PortGuessing {
    private enum Step: Hashable {
        // Opener states.
        case offering(sent: Int)
        case opening
        case announcing(sent: Int)
        // Guesser states.
        case accepted
        case guessing
        case finishing
    }

    private struct Attempt {
        let peer: NodeID
        var step: Step
        var nextStep: BootInstant
        /// The peer's address.
        var target: SocketAddress?
        var sockets: Set<UInt32> = []
        var openSockets = 0
        /// The IDs of the guesser's outstanding probes.
        var probes: Set<UInt64> = []
        var guesses: PortGuesses = PortGuesses(limit: 512)
    }

    private struct History {
        var attempts: Int
        var nextAttempt: BootInstant
    }

    private var attempt: Attempt?
    /// The earliest start of the next attempt with any peer.
    private var nextAttempt = BootInstant.zero
    /// The attempts per peer since the last network change.
    private var history: [NodeID: History] = [:]

    /// Enough for the 87% success rate. A router holds a few thousand flows.
    static let socketCount = 256

    private static let offers = 4
    private static let announcements = 3
    private static let sendInterval = Duration.milliseconds(500)
    /// The time allowed for opening the sockets.
    private static let openingTime = Duration.seconds(2)
    /// The time allowed for the guesses and the response to the last one.
    private static let responseWait = Duration.seconds(3)
    private static let attemptInterval = Duration.seconds(60)
    /// The delay after the first attempt with a peer, and after later ones.
    private static let retryIntervals: [Duration] = [.seconds(60), .seconds(1_800)]

    /// The peer of the current attempt.
    var peer: NodeID? { attempt?.peer }

    var deadline: BootInstant? { attempt?.nextStep }

    // MARK: - Attempts

    func mayBegin(with node: NodeID, at now: BootInstant) -> Bool {
        attempt == nil && nextAttempt <= now && history[node]?.nextAttempt ?? .zero <= now
    }

    /// Starts an attempt as the opener.
    mutating func begin(with node: NodeID, at now: BootInstant) {
        attempt = Attempt(peer: node, step: .offering(sent: 0), nextStep: now)
    }

    /// Runs the next step of the attempt, if it is due.
    ///
    /// - Parameters:
    ///   - own: this node's public address.
    ///   - isNeeded: whether a relay is still the only path to the peer.
    mutating func advance(
        own: SocketAddress?, isNeeded: Bool, at now: BootInstant, random: inout SeededGenerator
    ) -> PortGuessingAction? {
        guard let attempt, attempt.nextStep <= now else { return nil }
        guard isNeeded else { return .end }
        switch attempt.step {
        case .offering(let sent):
            guard sent < Self.offers, let own else { return .end }
            proceed(to: .offering(sent: sent + 1), at: now + Self.sendInterval)
            return .send(.offer, own)
        case .opening:
            return announce(sent: 0, own, at: now)
        case .announcing(let sent):
            return announce(sent: sent, own, at: now)
        case .guessing:
            return guess(at: now, random: &random)
        case .accepted, .finishing:
            return .end
        }
    }

    private mutating func announce(
        sent: Int, _ own: SocketAddress?, at now: BootInstant
    ) -> PortGuessingAction {
        guard sent < Self.announcements, let own else { return .end }
        let isLast = sent + 1 == Self.announcements
        proceed(
            to: .announcing(sent: sent + 1),
            at: now + (isLast ? Self.responseWait : Self.sendInterval))
        return .send(.ready, own)
    }

    private mutating func proceed(to step: Step, at time: BootInstant) {
        attempt?.step = step
        attempt?.nextStep = time
    }

    /// Ends the attempt.
    ///
    /// - Returns: the sockets to close, sorted.
    mutating func end(at now: BootInstant) -> [UInt32] {
        guard let attempt else { return [] }
        let attempts = history[attempt.peer]?.attempts ?? 0
        let pause = Self.retryIntervals[min(attempts, Self.retryIntervals.count - 1)]
        history[attempt.peer] = History(attempts: attempts + 1, nextAttempt: now + pause)
        nextAttempt = now + Self.attemptInterval
        self.attempt = nil
        return attempt.sockets.sorted()
    }

    /// Resets all backoff after a network change.
    mutating func forgetHistory() {
        history = [:]
        nextAttempt = .zero
    }

    mutating func remove(_ node: NodeID) { history[node] = nil }

    // MARK: - The opener

    /// Handles the peer's acceptance of the offer.
    ///
    /// - Returns: whether to open sockets; see ``addSocket(_:)``.
    mutating func handleAcceptance(
        by node: NodeID, at address: SocketAddress, _ now: BootInstant
    ) -> Bool {
        guard let attempt, attempt.peer == node, case .offering = attempt.step else { return false }
        self.attempt?.target = address
        proceed(to: .opening, at: now + Self.openingTime)
        return true
    }

    mutating func addSocket(_ id: UInt32) { attempt?.sockets.insert(id) }

    /// Records that a socket is open.
    ///
    /// - Returns: the peer and the destination of the datagram that opens the local NAT, or `nil`
    ///   if the socket is not part of this attempt.
    mutating func recordOpen(
        _ id: UInt32, at now: BootInstant
    ) -> (peer: NodeID, target: SocketAddress)? {
        guard let attempt, attempt.sockets.contains(id), let target = attempt.target else {
            return nil
        }
        self.attempt?.openSockets += 1
        if attempt.openSockets + 1 == attempt.sockets.count {
            self.attempt?.nextStep = now + HolePunching.openerTime
        }
        return (attempt.peer, target)
    }

    /// Keeps a socket open beyond the end of the attempt.
    ///
    /// - Returns: `false` if the socket is not part of this attempt.
    mutating func releaseSocket(_ id: UInt32) -> Bool { attempt?.sockets.remove(id) != nil }

    // MARK: - The guesser

    /// Whether the peer's offer was already accepted, so that another one is a retransmission.
    func hasAccepted(_ node: NodeID) -> Bool {
        attempt.map { $0.peer == node && $0.step == .accepted } ?? false
    }

    mutating func accept(_ node: NodeID, at now: BootInstant) {
        attempt = Attempt(
            peer: node, step: .accepted, nextStep: now + Self.openingTime + Self.responseWait)
    }

    /// Starts guessing, now that the peer's sockets are open.
    mutating func handleReadiness(
        of node: NodeID, at address: SocketAddress, _ now: BootInstant
    ) {
        guard hasAccepted(node) else { return }
        attempt?.target = address
        proceed(to: .guessing, at: now)
    }

    private mutating func guess(
        at now: BootInstant, random: inout SeededGenerator
    ) -> PortGuessingAction {
        guard let ip = attempt?.target?.ip else { return .end }
        let targets = attempt?.guesses.nextRound(at: ip, random: &random) ?? []
        let probes = targets.map { (target: $0, id: random.next()) }
        attempt?.probes.formUnion(probes.map(\.id))
        if attempt?.guesses.isExhausted == true {
            proceed(to: .finishing, at: now + Self.responseWait)
        } else {
            attempt?.nextStep = now + PortGuesses.roundInterval
        }
        return .guess(probes)
    }

    /// Records the response to a guess. Returns `false` if `id` matches no guess.
    mutating func recordResponse(to id: UInt64, by node: NodeID) -> Bool {
        guard attempt?.peer == node else { return false }
        return attempt?.probes.remove(id) != nil
    }
}
