import Cryptography
import MeshBase
import NetAddress

/// An action that the caller of a ``Configurator`` must perform.
package enum ConfiguratorAction: Sendable {
    /// Send to every machine on the LAN, or to the address that the user specified.
    case find([UInt8])
    case send([UInt8], to: SocketAddress)
    /// Ask the user whether the new machine shows the same words, then call
    /// ``Configurator/decide(_:at:into:)``.
    case compare(words: String, host: String, address: SocketAddress)
    /// Other members also presented the correct code, and were rejected.
    case warn(rivals: Int)
    case end(ConfiguratorResult)
}

/// The result of pairing on the member's side.
package enum ConfiguratorResult: Hashable, Sendable {
    /// The new machine has stored the token and options.
    case delivered(host: String)
    /// No machine responded.
    case notFound
    case wrongCode(guessesLeft: Int)
    /// Another member was first.
    case taken(by: String)
    /// The machine did not prove the key in the long code, which indicates a man in the middle.
    case impostor
    case cancelled
    /// The machine could not store the package, and kept none of it.
    case refused(String)
    /// The machine stopped responding. It has stored nothing, unless all parts were sent; in that
    /// case its screen shows the result.
    case silent(wasSent: Bool)
}

/// The member's side of pairing. It finds the machine that shows a code and sends it the token and
/// options, after the user confirms the words or immediately if the long code authenticates the
/// machine.
package struct Configurator: Sendable {
    let code: PairingCode
    let host: String
    let mesh: String
    let parts: [[UInt8]]
    var stage = Stage.ended
    /// The member's half of the session ID.
    var session: [UInt8] = []
    /// The message to retransmit until a response arrives.
    var pending: Pending?
    /// The deadline for the user to compare the words.
    var confirmationDeadline = BootInstant.distantFuture
    /// Other machines that responded to the same locator.
    var others: [SocketAddress] = []
    var rivals: UInt8 = 0

    enum Stage {
        case finding
        case sharing(Machine, commitment: Bytes32, exchange: PairingExchange)
        case greeting(Machine)
        /// The user is comparing the words; `wait` is sent periodically.
        case comparing(Machine)
        /// `sent` parts have been sent, and all but the last acknowledged.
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
        /// `nil` to send to all machines.
        var address: SocketAddress?
        var hasResponse = false
        /// When to retransmit, or to send the next request.
        var nextAt: BootInstant
        var giveUpAt: BootInstant
    }

    static let retryInterval = Duration.milliseconds(500)
    static let waitInterval = Duration.seconds(2)
    /// Shorter than the new machine's timeout, so that it is available again soon afterward.
    static let silenceLimit = Duration.seconds(12)
    /// Keeps an unattended prompt from blocking the new machine indefinitely.
    static let decisionLimit = Duration.seconds(300)
    /// More machines with the same two-digit locator than are likely by chance.
    static let otherLimit = 8

    /// - Parameters:
    ///   - host: this machine's hostname, shown on the new machine along with `mesh`.
    /// - Returns: `nil` if the package exceeds the size limit.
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

    /// Starts searching for the new machine.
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

    // MARK: Key exchange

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
        case (.offer(let nonce, _), _): queueOtherMachine(source, nonce)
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

    /// Queues another machine with the same locator to try next. The nonce identifies a machine
    /// that responds over both IPv4 and IPv6.
    private mutating func queueOtherMachine(_ source: SocketAddress, _ nonce: [UInt8]) {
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

    // MARK: Timers

    /// Retransmits the pending message, or gives up on an unresponsive machine.
    package mutating func timeout(
        at now: BootInstant, random: inout SeededGenerator,
        into actions: inout [ConfiguratorAction]
    ) {
        guard var waiting = pending, min(waiting.nextAt, waiting.giveUpAt) <= now else { return }
        if waiting.hasResponse {
            if now >= confirmationDeadline {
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

    mutating func end(_ how: ConfiguratorResult, into actions: inout [ConfiguratorAction]) {
        stage = .ended
        pending = nil
        actions.append(.end(how))
    }
}
