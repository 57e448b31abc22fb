import MeshBase
import NetAddress

/// What ``PortGuessing`` wants done, in order.
enum GuessAction {
    /// Send the peer this step and this node's address.
    case send(PathMessage.PortGuessingStep, SocketAddress)
    /// Probe ``PortGuessing/nextGuess(random:)`` so many times.
    case guess(count: Int)
    /// ``PortGuessing/end(at:)``.
    case end
}

/// Finds a port of a NAT that gives every flow another one, by the birthday paradox.
///
/// The end behind such a NAT opens 256 sockets, each with an entry in its NAT for the other end's address.
/// The other end, whose NAT shows it at one address, probes 512 ports at random. Of 64,512 ports one is
/// hit in 87 of 100 attempts, of two attempts in 98. In order:
/// 1. opener -> guesser: an offer, over the relay that forwards for them
/// 2. guesser -> opener: accepted, with its address; the opener opens its sockets, and sends a datagram
///    from each that dies on the way
/// 3. opener -> guesser: ready; the guesser probes port after port
/// 4. what is answered is a path; all other sockets are closed
///
/// That is much for the tables of two home routers. So both ends must have been told to, a node does it
/// for one peer at a time, once a minute at most, and after two attempts with one peer not for half an
/// hour, unless its network changes.
struct PortGuessing {
    private enum Step: Hashable {
        // The opener's.
        case offering(sent: Int)
        case opening
        case announcing(sent: Int)
        // The guesser's.
        case accepted
        case guessing
        case finishing
    }

    private struct Attempt {
        let peer: NodeID
        var step: Step
        var nextStep: BootInstant
        /// Where the peer is.
        var target: SocketAddress?
        var sockets: Set<UInt32> = []
        var openSockets = 0
        /// The guesser's probes without an answer.
        var probes: Set<UInt64> = []
        var triedPorts: Set<UInt16> = []
    }

    private struct History {
        var attempts: Int
        var nextAttempt: BootInstant
    }

    private var attempt: Attempt?
    /// With any peer.
    private var nextAttempt = BootInstant.zero
    /// With each peer, since the network changed.
    private var history: [NodeID: History] = [:]

    /// As many as the 87 % need. A router holds some thousand flows.
    static let socketCount = 256
    private static let guesses = 512
    private static let ports: ClosedRange<UInt64> = 1_024...65_535
    /// 300 a second.
    private static let guessesPerRound = 6
    private static let round = Duration.milliseconds(20)

    private static let offers = 4
    private static let announcements = 3
    private static let sendInterval = Duration.milliseconds(500)
    /// For the sockets to be open.
    private static let openingTime = Duration.seconds(2)
    /// For the guesses and the answer to the last one.
    private static let answerTime = Duration.seconds(3)
    private static let attemptInterval = Duration.seconds(60)
    /// After the first attempt with a peer and after later ones.
    private static let retryIntervals: [Duration] = [.seconds(60), .seconds(1_800)]

    /// The peer of the attempt under way.
    var peer: NodeID? { attempt?.peer }

    var deadline: BootInstant? { attempt?.nextStep }

    // MARK: - Attempts

    func mayBegin(with node: NodeID, at now: BootInstant) -> Bool {
        attempt == nil && nextAttempt <= now && history[node]?.nextAttempt ?? .zero <= now
    }

    /// Offers to open sockets.
    mutating func begin(with node: NodeID, at now: BootInstant) {
        attempt = Attempt(peer: node, step: .offering(sent: 0), nextStep: now)
    }

    /// Takes the next step of the attempt, if it is due.
    ///
    /// - Parameters:
    ///   - own: where others see this node on the Internet.
    ///   - isNeeded: whether a relay is still the only path to the peer.
    mutating func advance(
        own: SocketAddress?, isNeeded: Bool, at now: BootInstant
    ) -> GuessAction? {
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
            let left = Self.guesses - attempt.triedPorts.count
            let count = min(left, Self.guessesPerRound)
            if count == left {
                proceed(to: .finishing, at: now + Self.answerTime)
            } else {
                self.attempt?.nextStep = now + Self.round
            }
            return .guess(count: count)
        case .accepted, .finishing:
            return .end
        }
    }

    private mutating func announce(
        sent: Int, _ own: SocketAddress?, at now: BootInstant
    ) -> GuessAction {
        guard sent < Self.announcements, let own else { return .end }
        let isLast = sent + 1 == Self.announcements
        proceed(
            to: .announcing(sent: sent + 1),
            at: now + (isLast ? Self.answerTime : Self.sendInterval))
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

    /// Allows an attempt with everybody at once: the network changed.
    mutating func forgetHistory() {
        history = [:]
        nextAttempt = .zero
    }

    mutating func remove(_ node: NodeID) { history[node] = nil }

    // MARK: - The opener

    /// Handles that the peer accepted the offer.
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
    /// - Returns: the peer, and where to send a datagram that opens the own NAT; `nil` if the socket is
    ///   none of this attempt.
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

    /// Keeps a socket from being closed with the attempt.
    ///
    /// - Returns: false if it is none of this attempt.
    mutating func releaseSocket(_ id: UInt32) -> Bool { attempt?.sockets.remove(id) != nil }

    // MARK: - The guesser

    /// Whether an offer of the peer repeats one that was accepted.
    func hasAccepted(_ node: NodeID) -> Bool {
        attempt.map { $0.peer == node && $0.step == .accepted } ?? false
    }

    mutating func accept(_ node: NodeID, at now: BootInstant) {
        attempt = Attempt(
            peer: node, step: .accepted, nextStep: now + Self.openingTime + Self.answerTime)
    }

    /// Handles that the sockets of the peer are open.
    mutating func handleReadiness(
        of node: NodeID, at address: SocketAddress, _ now: BootInstant
    ) {
        guard hasAccepted(node) else { return }
        attempt?.target = address
        proceed(to: .guessing, at: now)
    }

    /// Draws a port that was not tried yet, and the id of its probe.
    mutating func nextGuess(
        random: inout SeededGenerator
    ) -> (target: SocketAddress, id: UInt64)? {
        guard let ip = attempt?.target?.ip else { return nil }
        var port: UInt16
        repeat {
            port = UInt16(UInt64.random(in: Self.ports, using: &random))
        } while attempt?.triedPorts.insert(port).inserted == false
        let id = random.next()
        attempt?.probes.insert(id)
        return (SocketAddress(ip: ip, port: port), id)
    }

    /// Records the answer to a guess; false if it was none.
    mutating func recordAnswer(to id: UInt64, by node: NodeID) -> Bool {
        guard attempt?.peer == node else { return false }
        return attempt?.probes.remove(id) != nil
    }

    func fingerprint(into hash: inout Fingerprint) {
        guard let attempt else { return }
        hash.mix(attempt.peer)
        hash.mix(attempt.nextStep)
        hash.mix("\(attempt.step)")
        hash.mix(attempt.target?.description ?? "-")
        hash.mix(attempt.sockets.count)
        hash.mix(attempt.openSockets)
        hash.mix(attempt.triedPorts.count)
        hash.mix(attempt.probes.count)
    }
}
