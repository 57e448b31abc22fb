import MeshBase
import NetAddress

/// Why two nodes that exchanged requests got no path.
package enum MeetingFailure: UInt8, Hashable, Sendable {
    case bothHaveRandomPorts = 1
    /// One NAT has random ports, and one of the nodes forbids port guessing.
    case guessingIsOff = 2
    /// Both nodes are behind one NAT, which does not forward between its own clients.
    case noHairpinning = 3
    case noResponse = 0
}

/// An action that a ``Meeting`` requests, in order.
enum MeetingAction: Hashable {
    /// Send a knock from the main port, or from an extra socket. An opener has a low TTL.
    case knock(SocketAddress, socket: UInt32? = nil, isOpener: Bool = false)
    /// Open extra sockets, and pass each to ``Meeting/addSocket(_:)``.
    case openSockets(Int)
    /// ``Meeting/reply`` has changed.
    case reply
}

/// Hole punching with one node, signaled by ``MeetingRequest``s instead of a relay.
///
/// 1. A node that reads a request sends openers to its endpoints, and replies.
/// 2. A node that reads a reply knocks at the endpoints. That connects most pairs.
/// 3. If no knock has arrived a second later, it sends openers from extra sockets, and replies that
///    it is ready.
/// 4. A node that reads this knocks from its extra socket, or guesses the other node's ports.
///
/// The order of openers and knocks is that of ``HolePunching``, for the same reason. Both nodes use an
/// extra socket, because earlier hellos may have left colliding entries in either NAT. For the same
/// reason, it also serves to reach a port that was forwarded after those hellos, and to guess ports
/// if the main port has failed at that.
struct Meeting {
    /// What the two NATs require if the main ports fail.
    private enum Method: Equatable {
        case extraSocket
        /// This node is the opener of ``PortGuessing``.
        case manySockets
        case guessing
        case none(MeetingFailure)
    }

    /// The other node's latest request.
    private(set) var request: MeetingRequest
    let startedAt: BootInstant
    private let method: Method
    private let usesExtraSocket: Bool
    private let sharesAddress: Bool
    /// `nil` until the first openers.
    private(set) var reply: MeetingRequest.Reply?
    private var peerReply: MeetingRequest.Reply?
    private var answeredAt: BootInstant?
    private(set) var sockets: [UInt32] = []
    private var ports: [UInt32: UInt16] = [:]
    /// The port of the extra socket outside the NAT, which may differ although it is not random.
    private var externalPort: UInt16?
    private var socketsRequestedAt: BootInstant?
    private var nextKnock: BootInstant
    private var nextVolley: BootInstant = .distantFuture
    private var guesses: PortGuesses = PortGuesses(limit: Meeting.guessLimit)
    private(set) var nextStep: BootInstant

    /// Finds one of 256 ports 998 times in 1,000. Guessing stops at the first hit, on average the 252nd.
    private static let guessLimit: Int = 1_536
    private static let stepInterval: Duration = .milliseconds(250)
    /// A third of the time for which routers keep an unreplied flow.
    private static let openerInterval: Duration = .seconds(10)
    private static let knockInterval: Duration = .seconds(1)
    /// The time for a knock from the main port to succeed, and for extra sockets to open.
    private static let stageTime: Duration = .seconds(1)
    /// A metered node polls every 40 s.
    private static let replyTimeout: Duration = .seconds(60)
    /// Covers two more signals, all guesses and two volleys.
    private static let punchingTime: Duration = .seconds(30)
    /// Covers one signal and all guesses, and leaves a waiting meeting enough of its ``punchingTime``.
    private static let turnTime: Duration = .seconds(12)
    /// Only a forwarded port can work, and that responds at once.
    private static let hopelessTime: Duration = .seconds(8)

    /// - Parameters:
    ///   - own: this node's request.
    ///   - failures: the meetings with this node that have failed in a row.
    ///   - delay: the time for an existing path to respond first.
    init(
        _ request: MeetingRequest, own: MeetingRequest, canOpenSockets: Bool, failures: Int,
        delay: Duration, at now: BootInstant
    ) {
        self.request = request
        startedAt = now
        nextKnock = now
        nextStep = now + delay
        sharesAddress = own.external != nil && own.external?.ip == request.external?.ip
        method =
            switch (own.hasRandomPorts, request.hasRandomPorts) {
            case (false, false): canOpenSockets ? .extraSocket : .none(.noResponse)
            case (true, true): .none(.bothHaveRandomPorts)
            case _ where !own.guessesPorts || !request.guessesPorts: .none(.guessingIsOff)
            case (true, false): canOpenSockets ? .manySockets : .none(.noResponse)
            case (false, true): .guessing
            }
        usesExtraSocket =
            switch method {
            case .extraSocket: true
            case .manySockets: false
            // A new socket's external port may stay unknown, so the two take turns.
            case .guessing: canOpenSockets && !failures.isMultiple(of: 2)
            case .none: canOpenSockets
            }
        update(request, ownAttempt: own.attemptID, at: now)
    }

    /// Whether the other node has replied, and is therefore running.
    var isAnswered: Bool { answeredAt != nil }

    /// Whether this meeting is filling the routers' connection tables.
    var isGuessingPorts: Bool {
        method == .manySockets && socketsRequestedAt != nil || guesses.hasBegun
    }

    /// Whether this meeting waits for another one to close its many sockets.
    var awaitsTurn: Bool { method == .manySockets && isAnswered && socketsRequestedAt == nil }

    /// Whether the other node has had the time to find one of this meeting's many sockets.
    func hasHadTurn(at now: BootInstant) -> Bool {
        method == .manySockets && socketsRequestedAt.map { now - $0 >= Self.turnTime } == true
    }

    var failure: MeetingFailure {
        if sharesAddress { return .noHairpinning }
        return if case .none(let failure) = method { failure } else { .noResponse }
    }

    /// Whether the other node aims at the extra socket.
    var needsExternalPort: Bool {
        usesExtraSocket && (method == .extraSocket || method == .guessing)
    }

    /// Whether only a forwarded port can work.
    var isHopeless: Bool {
        method == .none(.bothHaveRandomPorts) || method == .none(.guessingIsOff)
    }

    func hasExpired(at now: BootInstant) -> Bool {
        guard let answeredAt else { return now - startedAt >= Self.replyTimeout }
        return now - answeredAt >= (isHopeless ? Self.hopelessTime : Self.punchingTime)
    }

    // MARK: - Inputs

    /// Handles another version of the same attempt. Versions can arrive out of order.
    mutating func update(_ request: MeetingRequest, ownAttempt: UInt32, at now: BootInstant) {
        self.request = request
        guard let found = request.replies.first(where: { $0.attemptID == ownAttempt }),
            peerReply?.isReady != true
        else { return }
        peerReply = found
        answeredAt = answeredAt ?? now
        nextKnock = now
        if reply != nil { nextStep = now }
    }

    mutating func addSocket(_ id: UInt32) { sockets.append(id) }

    mutating func recordOpen(_ id: UInt32, port: UInt16, at now: BootInstant) {
        ports[id] = port
        if ports.count == sockets.count { nextStep = now }
    }

    mutating func recordExternalPort(_ port: UInt16, at now: BootInstant) {
        guard reply == nil else { return }
        externalPort = port
        nextStep = now
    }

    // MARK: - Steps

    /// - Parameter mayGuess: `false` while port guessing with another node is running.
    mutating func advance(
        mayGuess: Bool, at now: BootInstant, random: inout SeededGenerator
    ) -> [MeetingAction] {
        nextStep = now + Self.stepInterval
        if usesExtraSocket, !hasSockets(at: now) { return requestSockets(1, at: now) }
        if awaitsExternalPort(at: now) { return [] }
        var actions = knocks(at: now)
        if reply == nil {
            let port = externalPort ?? sockets.first.flatMap { ports[$0] } ?? 0
            reply = MeetingRequest.Reply(attemptID: request.attemptID, isReady: false, port: port)
            actions.append(.reply)
        }
        guard let answeredAt, let external = peerTarget else { return actions }
        if reply?.isReady == false, now - answeredAt >= Self.stageTime {
            actions += becomeReady(for: external, mayGuess: mayGuess, at: now)
        }
        if nextVolley <= now {
            // The openers may have expired inside a carrier's network, before its NAT.
            nextVolley = now + Self.openerInterval
            actions += sockets.map { .knock(external, socket: $0) }
        }
        if method == .guessing, peerReply?.isReady == true, mayGuess || guesses.hasBegun {
            let guessed = guesses.nextRound(at: external.ip, random: &random)
            if !guessed.isEmpty { nextStep = now + PortGuesses.roundInterval }
            actions += guessed.map { .knock($0, socket: sockets.first) }
        }
        return actions
    }

    private mutating func knocks(at now: BootInstant) -> [MeetingAction] {
        guard nextKnock <= now else { return [] }
        nextKnock = now + (isAnswered ? Self.knockInterval : Self.openerInterval)
        // The local NAT is not on the path to a private address.
        let main: [MeetingAction] = request.endpoints.map {
            .knock($0, isOpener: !isAnswered && !$0.ip.isInternal)
        }
        if case .none = method, isAnswered, let socket = sockets.first {
            let external = request.endpoints.filter { $0.ip == request.external?.ip }
            return main + external.map { .knock($0, socket: socket) }
        }
        return main + (peerReply?.isReady == true ? extraSocketKnocks(isOpener: false) : [])
    }

    /// The other node's extra socket, or its main port.
    private var peerTarget: SocketAddress? {
        guard let ip = request.external?.ip, let port = peerReply?.port, port != 0 else {
            return request.external
        }
        return SocketAddress(ip: ip, port: port)
    }

    private func extraSocketKnocks(isOpener: Bool) -> [MeetingAction] {
        guard method == .extraSocket, let target = peerTarget else { return [] }
        return sockets.map { .knock(target, socket: $0, isOpener: isOpener) }
    }

    private mutating func becomeReady(
        for external: SocketAddress, mayGuess: Bool, at now: BootInstant
    ) -> [MeetingAction] {
        let openers: [MeetingAction]
        switch method {
        case .extraSocket:
            openers = extraSocketKnocks(isOpener: true)
        case .manySockets:
            guard mayGuess || socketsRequestedAt != nil else { return [] }
            guard hasSockets(at: now) else {
                return requestSockets(PortGuessing.socketCount, at: now)
            }
            nextVolley = now + Self.openerInterval
            openers = sockets.map { .knock(external, socket: $0, isOpener: true) }
        case .guessing, .none:
            return []
        }
        reply?.isReady = true
        return openers + [.reply]
    }

    /// If no DHT node reports the port in time, the local port is the best guess.
    private func awaitsExternalPort(at now: BootInstant) -> Bool {
        guard needsExternalPort, externalPort == nil, let socketsRequestedAt else { return false }
        return now - socketsRequestedAt < Self.stageTime
    }

    /// Whether the sockets are open, or the missing ones will not open.
    private func hasSockets(at now: BootInstant) -> Bool {
        socketsRequestedAt.map { ports.count == sockets.count || now - $0 >= Self.stageTime }
            ?? false
    }

    private mutating func requestSockets(_ count: Int, at now: BootInstant) -> [MeetingAction] {
        guard socketsRequestedAt == nil else { return [] }
        socketsRequestedAt = now
        return [.openSockets(count)]
    }
}
