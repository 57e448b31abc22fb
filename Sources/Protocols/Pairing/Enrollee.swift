import Cryptography
import MeshBase
import NetAddress

/// An action that the caller of an ``Enrollee`` must perform.
package enum EnrolleeAction: Sendable {
    case send([UInt8], to: SocketAddress)
    /// Display on the new machine's screen.
    case show(EnrolleeEvent)
    /// Store the package atomically, then call ``Enrollee/stored(problem:_:)``.
    case store(PairingPackage, from: SocketAddress)
    case end(EnrolleeResult)
}

package typealias EnrolleeContext = CoreContext<BootInstant, EnrolleeAction>

/// An event to show to the user of the new machine.
package enum EnrolleeEvent: Hashable, Sendable {
    /// A member proved the code. Its screen must show the same words.
    case member(name: String, mesh: String, address: SocketAddress, words: String)
    /// The member stopped responding. The code stays valid.
    case memberTimedOut
    /// The user declined on the member. The code stays valid.
    case memberCancelled
    case wrongCode(from: SocketAddress, guessesLeft: Int)
    /// A second machine presented the correct code and was rejected.
    case secondMemberRejected(name: String, mesh: String, address: SocketAddress)
}

/// The result of pairing on the new machine.
package enum EnrolleeResult: Hashable, Sendable {
    case paired
    case storingFailed(String)
    case expired
    /// There were too many wrong guesses.
    case guessesUsedUp
}

/// The new machine's side of pairing. It shows a code, waits for a member that knows it, and
/// receives the token and options.
///
/// It responds only to queries with the first two digits of the code, and accepts only the first
/// member that proves the whole code.
package struct Enrollee: Sendable {
    let code: PairingCode
    let key: SigningKey
    let host: String
    let expiry: BootInstant
    var sessions: [[UInt8]: Session] = [:]
    /// The session of the accepted member.
    var acceptedSession: [UInt8]?
    var rivals: UInt8 = 0
    var guessesLeft = Enrollee.guessLimit
    var phase = Phase.open

    enum Phase {
        case open
        /// The package is being written, and the member at this address awaits the result.
        case storing(member: SocketAddress)
        /// Lingers until the deadline, to retransmit the last response if it was lost.
        case done(EnrolleeResult, until: BootInstant)
        case ended
    }

    struct Session {
        let nonce: [UInt8]
        let exchange: PairingExchange
        var heardAt: BootInstant
        var peerShare: Bytes32?
        var keys: PairingKeys?
        /// The last accepted request and its cached response.
        var number: UInt32 = 0
        var request: [UInt8] = []
        var answer: [UInt8]?
        var member = ""
        var mesh = ""
        var parts: [UInt8: [UInt8]] = [:]
    }

    /// A guess succeeds with a probability of one in 2^25.
    static let guessLimit = 5
    /// Concurrent sessions. An attacker can fill the table, which forces members to start over.
    static let sessionLimit = 16
    /// A member sends a request every two seconds.
    static let silenceLimit = Duration.seconds(15)

    /// - Parameters:
    ///   - code: generated with the public key of `key`.
    ///   - host: this machine's hostname, shown on the member's screen.
    ///   - validity: how long the code is valid.
    package init(
        code: PairingCode, key: SigningKey, host: String, validity: Duration, at now: BootInstant
    ) {
        self.code = code
        self.key = key
        self.host = host
        expiry = now + validity
    }

    /// When ``timeout(_:)`` is due.
    package var deadline: BootInstant? {
        switch phase {
        case .open: acceptedSession.flatMap { sessions[$0] }.map(silence) ?? expiry
        case .done(_, let until): until
        case .storing, .ended: nil
        }
    }

    private func silence(_ session: Session) -> BootInstant {
        session.heardAt + Enrollee.silenceLimit
    }

    package mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout EnrolleeContext
    ) {
        guard let (name, message) = try? PairingMessage.decode(bytes) else { return }
        switch message {
        case .find(let locator):
            guard case .open = phase, constantTimeEquals(locator, code.locator) else { return }
            let offer = offer(to: name, at: context.now, random: &context.random)
            context.act(.send(offer.encoded(session: name), to: source))
        case .share(let share):
            guard case .open = phase, var session = sessions[name],
                session.peerShare == nil || session.peerShare == share
            else { return }
            if session.keys == nil {
                guard let keys = session.exchange.keys(with: share) else { return }
                session.keys = keys
                session.peerShare = share
                session.heardAt = context.now
                sessions[name] = session
            }
            let reveal = PairingMessage.reveal(session.exchange.share)
            context.act(.send(reveal.encoded(session: name), to: source))
        case .request(let number, let sealed):
            receive(request: number, sealed, in: name, from: source, &context)
        case .offer, .reveal, .answer, .refusal: return
        }
    }

    /// A retransmitted `find` gets the same offer.
    private mutating func offer(
        to name: [UInt8], at now: BootInstant, random: inout SeededGenerator
    ) -> PairingMessage {
        if let known = sessions[name] {
            return .offer(nonce: known.nonce, commitment: known.exchange.commitment)
        }
        if sessions.count >= Enrollee.sessionLimit {
            let oldest = sessions.filter { $0.key != acceptedSession }.min {
                ($0.value.heardAt, $0.value.nonce.hex) < ($1.value.heardAt, $1.value.nonce.hex)
            }
            if let oldest { sessions[oldest.key] = nil }
        }
        let nonce = random.bytes(PairingMessage.sessionCount)
        let exchange = PairingExchange(
            code: code, session: name + nonce, role: .responder, random: &random)
        sessions[name] = Session(nonce: nonce, exchange: exchange, heardAt: now)
        return .offer(nonce: nonce, commitment: exchange.commitment)
    }
}
