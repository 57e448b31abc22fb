import Cryptography
import MeshBase
import NetAddress

/// What a member does, beside asking.
package enum ConfiguratorAction: Sendable {
    /// To every machine on the network, or where the user says that the new one is.
    case find([UInt8])
    case send([UInt8], to: SocketAddress)
    /// The new machine's screen must show the same words: ask, then call ``Configurator/decide(_:at:into:)``.
    case compare(words: String, host: String, address: SocketAddress)
    /// Others have shown the machine the right code, too, and got nothing.
    case warn(rivals: Int)
    case end(ConfiguratorEnd)
}

/// How the member's part ended.
package enum ConfiguratorEnd: Hashable, Sendable {
    /// The machine has everything on its disk.
    case delivered(host: String)
    /// No machine answered.
    case notFound
    case wrongCode(guessesLeft: Int)
    /// Another member was first.
    case taken(by: String)
    /// The machine does not have the key of the long code: somebody stands between.
    case impostor
    case cancelled
    /// The machine could not store what it was given; it has nothing.
    case refused(String)
    /// It was not heard any more. It has nothing, unless everything was sent: then its screen says what it has.
    case silent(wasSent: Bool)
}

/// The side of a member: finds the machine that shows a code, and gives it token and options after the
/// person has compared the words, or at once when the long code names the machine's key.
package struct Configurator: Sendable {
    let code: PairingCode
    let host: String
    let mesh: String
    let parts: [[UInt8]]
    var stage = Stage.ended
    /// The member's half of the session's name.
    var session: [UInt8] = []
    /// What is sent again until it is answered.
    var pending: Pending?
    /// Until when the person may compare words.
    var decisionDue = BootInstant.distantFuture
    /// Others that answered to the same first digits.
    var others: [SocketAddress] = []
    var rivals: UInt8 = 0

    enum Stage {
        case finding
        case sharing(Machine, commitment: Bytes32, exchange: PairingExchange)
        case greeting(Machine)
        /// The person compares; `wait` is said now and then.
        case comparing(Machine)
        /// How many pieces were sent; all but the last were answered.
        case delivering(Machine, sent: Int)
        case cancelling(Machine)
        case ended
    }

    struct Machine {
        var address: SocketAddress
        var nonce: [UInt8]
        var keys: PairingKeys?
        var number: UInt32 = 0
        var host = ""
    }

    struct Pending {
        var bytes: [UInt8]
        /// `nil` for everybody.
        var address: SocketAddress?
        var isAnswered = false
        /// When it is sent again, or the next one is due.
        var nextAt: BootInstant
        var giveUpAt: BootInstant
    }

    static let retryInterval = Duration.milliseconds(500)
    static let waitInterval = Duration.seconds(2)
    /// Shorter than the machine's own, so that it is free again soon after.
    static let silenceLimit = Duration.seconds(12)
    /// Somebody who has left the keyboard must not keep the machine for good.
    static let decisionLimit = Duration.seconds(300)
    /// More machines with the same two digits than chance brings together.
    static let otherLimit = 8

    /// - Parameters:
    ///   - host: this machine's name, for the other one's screen; `mesh` as well.
    /// - Returns: `nil` when the package is larger than any token and its options.
    package init?(code: PairingCode, host: String, mesh: String, package: PairingPackage) {
        guard let parts = package.parts() else { return nil }
        self.code = code
        self.host = host
        self.mesh = mesh
        self.parts = parts
    }

    /// When ``timeout(at:random:into:)`` is due.
    package var deadline: BootInstant? {
        pending.map { min($0.nextAt, $0.giveUpAt) }
    }

    /// Begins to look for the machine.
    package mutating func start(
        at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ConfiguratorAction]
    ) {
        find(nil, at: now, random: &random, into: &actions)
    }

    private mutating func find(
        _ address: SocketAddress?, at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ConfiguratorAction]
    ) {
        stage = .finding
        session = random.bytes(PairingMessage.sessionCount)
        say(.find(locator: code.locator), to: address, at: now, into: &actions)
    }

    // MARK: The exchange

    package mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, at now: BootInstant,
        random: inout SeededGenerator, into actions: inout [ConfiguratorAction]
    ) {
        guard let (name, message) = try? PairingMessage.decode(bytes), name == session else {
            return
        }
        switch (message, stage) {
        case (.offer(let nonce, let commitment), .finding):
            let exchange = PairingExchange(
                code: code, session: session + nonce, role: .initiator, random: &random)
            let machine = Machine(address: source, nonce: nonce)
            stage = .sharing(machine, commitment: commitment, exchange: exchange)
            say(.share(exchange.share), to: source, at: now, into: &actions)
        case (.offer(let nonce, _), _): noteOther(source, nonce)
        case (.reveal(let share), .sharing(var machine, let commitment, let exchange)):
            let name = session + machine.nonce
            guard PairingExchange.commitment(to: share, session: name) == commitment,
                let keys = exchange.keys(with: share)
            else { return }
            machine.keys = keys
            stage = .greeting(machine)
            request(.hello(host: host, mesh: mesh), at: now, into: &actions)
        case (.refusal(let left), .greeting):
            guard others.isEmpty else {
                return find(others.removeFirst(), at: now, random: &random, into: &actions)
            }
            end(.wrongCode(guessesLeft: Int(left)), into: &actions)
        case (.answer(let number, let sealed), _):
            receive(answer: number, sealed, at: now, into: &actions)
        case (.find, _), (.share, _), (.request, _), (.reveal, _), (.refusal, _): return
        }
    }

    /// One machine answers in both families; another one with the same digits is tried next.
    private mutating func noteOther(_ source: SocketAddress, _ nonce: [UInt8]) {
        guard let machine, machine.nonce != nonce, !others.contains(source),
            others.count < Configurator.otherLimit
        else { return }
        others.append(source)
    }

    var machine: Machine? {
        switch stage {
        case .sharing(let machine, _, _), .greeting(let machine), .comparing(let machine),
            .delivering(let machine, _), .cancelling(let machine):
            machine
        case .finding, .ended: nil
        }
    }

    // MARK: Time

    /// Repeats what was not answered, and gives up on who is silent.
    package mutating func timeout(
        at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ConfiguratorAction]
    ) {
        guard var waiting = pending, min(waiting.nextAt, waiting.giveUpAt) <= now else { return }
        if waiting.isAnswered {
            if now >= decisionDue {
                decide(false, at: now, into: &actions)
            } else {
                request(.wait, at: now, into: &actions)
            }
        } else if waiting.giveUpAt <= now {
            giveUp(at: now, random: &random, into: &actions)
        } else {
            waiting.nextAt = now + Configurator.retryInterval
            pending = waiting
            transmit(waiting, into: &actions)
        }
    }

    private mutating func giveUp(
        at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ConfiguratorAction]
    ) {
        switch stage {
        case .finding where others.isEmpty: end(.notFound, into: &actions)
        case .finding, .sharing, .greeting:
            guard !others.isEmpty else { return end(.silent(wasSent: false), into: &actions) }
            find(others.removeFirst(), at: now, random: &random, into: &actions)
        case .comparing: end(.silent(wasSent: false), into: &actions)
        case .delivering(_, let sent):
            end(.silent(wasSent: sent >= parts.count), into: &actions)
        case .cancelling: end(.cancelled, into: &actions)
        case .ended: pending = nil
        }
    }

    // MARK: Sending

    mutating func say(
        _ message: PairingMessage, to address: SocketAddress?, at now: BootInstant,
        into actions: inout [ConfiguratorAction]
    ) {
        let next = Pending(
            bytes: message.encoded(session: session), address: address,
            nextAt: now + Configurator.retryInterval, giveUpAt: now + Configurator.silenceLimit)
        pending = next
        transmit(next, into: &actions)
    }

    private func transmit(_ pending: Pending, into actions: inout [ConfiguratorAction]) {
        if let address = pending.address {
            actions.append(.send(pending.bytes, to: address))
        } else {
            actions.append(.find(pending.bytes))
        }
    }

    mutating func end(_ how: ConfiguratorEnd, into actions: inout [ConfiguratorAction]) {
        stage = .ended
        pending = nil
        actions.append(.end(how))
    }
}

extension Configurator {
    package func fingerprint(into hash: inout Fingerprint) {
        hash.mix(session)
        hash.mix(machine?.nonce ?? [])
        hash.mix(Int(machine?.number ?? 0))
        hash.mix(pending?.bytes ?? [])
        hash.mix(pending?.isAnswered ?? false)
        hash.mix(deadline)
        hash.mix(others.count)
        hash.mix(Int(rivals))
    }
}
