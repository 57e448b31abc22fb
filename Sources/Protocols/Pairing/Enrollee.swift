import Cryptography
import MeshBase
import NetAddress

/// What a new machine does, beside answering.
package enum EnrolleeAction: Sendable {
    case send([UInt8], to: SocketAddress)
    /// For the machine's screen.
    case show(EnrolleeNews)
    /// Put everything on the disk or nothing, then call ``Enrollee/stored(problem:at:into:)``.
    case store(PairingPackage, from: SocketAddress)
    case end(EnrolleeEnd)
}

/// What happened, for the person in front of the machine.
package enum EnrolleeNews: Hashable, Sendable {
    /// A member has shown the code; its screen must show the same words.
    case member(name: String, mesh: String, address: SocketAddress, words: String)
    /// The member was not heard any more; the code still counts.
    case memberSilent
    /// The person said no there; the code still counts.
    case memberCancelled
    case wrongCode(from: SocketAddress, guessesLeft: Int)
    /// Another machine has shown the right code, and got nothing.
    case rivalRefused(name: String, mesh: String, address: SocketAddress)
}

/// How the pairing ended.
package enum EnrolleeEnd: Hashable, Sendable {
    case paired
    case storingFailed(String)
    case expired
    /// The code was guessed at too often.
    case guessesUsedUp
}

/// The side without a token: shows a code, waits for a member that has it, and takes what it is given.
///
/// It answers only who names the first two digits of the code, and one member gets further than that: the
/// first one that proves that it has all of them.
package struct Enrollee: Sendable {
    let code: PairingCode
    let key: SigningKey
    let host: String
    let expiry: BootInstant
    var sessions: [[UInt8]: Session] = [:]
    /// The session of the member that the machine waits for.
    var chosen: [UInt8]?
    var rivals: UInt8 = 0
    var guessesLeft = Enrollee.guessLimit
    var phase = Phase.open

    enum Phase {
        case open
        /// The package is being written; the member waits there for the answer.
        case storing(member: SocketAddress)
        /// The last answer may have been lost: it is repeated until then.
        case done(EnrolleeEnd, until: BootInstant)
        case ended
    }

    struct Session {
        let nonce: [UInt8]
        let exchange: PairingExchange
        var heardAt: BootInstant
        var peerShare: Bytes32?
        var keys: PairingKeys?
        /// The last request that counted, and the answer to it.
        var number: UInt32 = 0
        var request: [UInt8] = []
        var answer: [UInt8]?
        var member = ""
        var mesh = ""
        var parts: [UInt8: [UInt8]] = [:]
    }

    /// One in 2^25 guesses is right.
    static let guessLimit = 5
    /// Members that try at the same time; strangers can fill it, and members then begin anew.
    static let sessionLimit = 16
    /// A member says something every two seconds.
    static let silenceLimit = Duration.seconds(15)

    /// - Parameters:
    ///   - code: drawn with `key`'s public part.
    ///   - host: this machine's name, for the member's screen.
    ///   - validity: how long the code counts.
    package init(
        code: PairingCode, key: SigningKey, host: String, validity: Duration, at now: BootInstant
    ) {
        self.code = code
        self.key = key
        self.host = host
        expiry = now + validity
    }

    /// When ``timeout(at:into:)`` is due.
    package var deadline: BootInstant? {
        switch phase {
        case .open: chosen.flatMap { sessions[$0] }.map(silence) ?? expiry
        case .done(_, let until): until
        case .storing, .ended: nil
        }
    }

    private func silence(_ session: Session) -> BootInstant {
        session.heardAt + Enrollee.silenceLimit
    }

    package mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [EnrolleeAction]
    ) {
        guard let (name, message) = try? PairingMessage.decode(bytes) else { return }
        switch message {
        case .find(let locator):
            guard case .open = phase, constantTimeEquals(locator, code.locator) else { return }
            let offer = offer(to: name, at: now, random: &random)
            actions.append(.send(offer.encoded(session: name), to: source))
        case .share(let share):
            guard case .open = phase, var session = sessions[name],
                session.peerShare == nil || session.peerShare == share
            else { return }
            if session.keys == nil {
                guard let keys = session.exchange.keys(with: share) else { return }
                session.keys = keys
                session.peerShare = share
                session.heardAt = now
                sessions[name] = session
            }
            let reveal = PairingMessage.reveal(session.exchange.share)
            actions.append(.send(reveal.encoded(session: name), to: source))
        case .request(let number, let sealed):
            receive(request: number, sealed, in: name, from: source, at: now, into: &actions)
        case .offer, .reveal, .answer, .refusal: return
        }
    }

    /// A repeated question gets the same offer.
    private mutating func offer(
        to name: [UInt8], at now: BootInstant, random: inout SeededGenerator
    ) -> PairingMessage {
        if let known = sessions[name] {
            return .offer(nonce: known.nonce, commitment: known.exchange.commitment)
        }
        if sessions.count >= Enrollee.sessionLimit {
            let oldest = sessions.filter { $0.key != chosen }.min {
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

extension Enrollee {
    package func fingerprint(into hash: inout Fingerprint) {
        for name in sessions.keys.sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            guard let session = sessions[name] else { continue }
            hash.mix(name)
            hash.mix(session.heardAt)
            hash.mix(session.peerShare?.bytes ?? [])
            hash.mix(Int(session.number))
            hash.mix(session.answer ?? [])
            hash.mix(session.parts.count)
        }
        hash.mix(chosen ?? [])
        hash.mix(Int(rivals))
        hash.mix(guessesLeft)
        hash.mix(deadline)
    }
}
