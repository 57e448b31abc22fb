import Cryptography
import MeshBase
import NetAddress

/// An action that the caller of a ``Configurator`` must perform.
package enum ConfiguratorAction: Sendable {
    /// Send to every machine on the LAN, or to the address that the user specified.
    case find([UInt8])
    case send([UInt8], to: SocketAddress)
    /// Ask the user whether the new machine shows the same words, then call
    /// ``Configurator/decide(_:_:)``.
    case compare(words: String, host: String, address: SocketAddress)
    /// Other members also presented the correct code, and were rejected.
    case warn(rivals: Int)
    case end(ConfiguratorResult)
}

package typealias ConfiguratorContext = CoreContext<BootInstant, ConfiguratorAction>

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

    /// When ``timeout(_:)`` is due.
    package var deadline: BootInstant? {
        pending.map { min($0.nextAt, $0.giveUpAt) }
    }

    /// Starts searching for the new machine.
    package mutating func start(_ context: inout ConfiguratorContext) {
        find(nil, &context)
    }

    private mutating func find(_ address: SocketAddress?, _ context: inout ConfiguratorContext) {
        stage = .finding
        session = context.random.bytes(PairingMessage.sessionCount)
        say(.find(locator: code.locator), to: address, &context)
    }

    // MARK: Key exchange

    package mutating func receive(
        _ bytes: [UInt8], from source: SocketAddress, _ context: inout ConfiguratorContext
    ) {
        guard let (name, message) = try? PairingMessage.decode(bytes), name == session else {
            return
        }
        switch (message, stage) {
        case (.offer(let nonce, let commitment), .finding):
            let exchange = PairingExchange(
                code: code, session: session + nonce, role: .initiator, random: &context.random)
            let machine = Machine(address: source, nonce: nonce)
            stage = .sharing(machine, commitment: commitment, exchange: exchange)
            say(.share(exchange.share), to: source, &context)
        case (.offer(let nonce, _), _): queueOtherMachine(source, nonce)
        case (.reveal(let share), .sharing(var machine, let commitment, let exchange)):
            let name = session + machine.nonce
            guard PairingExchange.commitment(to: share, session: name) == commitment,
                let keys = exchange.keys(with: share)
            else { return }
            machine.keys = keys
            stage = .greeting(machine)
            request(.hello(host: host, mesh: mesh), &context)
        case (.refusal(let left), .greeting):
            guard others.isEmpty else {
                return find(others.removeFirst(), &context)
            }
            end(.wrongCode(guessesLeft: Int(left)), &context)
        case (.answer(let number, let sealed), _):
            receive(answer: number, sealed, &context)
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
    package mutating func timeout(_ context: inout ConfiguratorContext) {
        let now = context.now
        guard var waiting = pending, min(waiting.nextAt, waiting.giveUpAt) <= now else { return }
        if waiting.hasResponse {
            if now >= confirmationDeadline {
                decide(false, &context)
            } else {
                request(.wait, &context)
            }
        } else if waiting.giveUpAt <= now {
            giveUp(&context)
        } else {
            waiting.nextAt = now + Configurator.retryInterval
            pending = waiting
            transmit(waiting, &context)
        }
    }

    private mutating func giveUp(_ context: inout ConfiguratorContext) {
        switch stage {
        case .finding where others.isEmpty: end(.notFound, &context)
        case .finding, .sharing, .greeting:
            guard !others.isEmpty else { return end(.silent(wasSent: false), &context) }
            find(others.removeFirst(), &context)
        case .comparing: end(.silent(wasSent: false), &context)
        case .delivering(_, let sent):
            end(.silent(wasSent: sent >= parts.count), &context)
        case .cancelling: end(.cancelled, &context)
        case .ended: pending = nil
        }
    }

    // MARK: Sending

    mutating func say(
        _ message: PairingMessage, to address: SocketAddress?, _ context: inout ConfiguratorContext
    ) {
        let next = Pending(
            bytes: message.encoded(session: session), address: address,
            nextAt: context.now + Configurator.retryInterval,
            giveUpAt: context.now + Configurator.silenceLimit)
        pending = next
        transmit(next, &context)
    }

    private func transmit(_ pending: Pending, _ context: inout ConfiguratorContext) {
        if let address = pending.address {
            context.act(.send(pending.bytes, to: address))
        } else {
            context.act(.find(pending.bytes))
        }
    }

    mutating func end(_ how: ConfiguratorResult, _ context: inout ConfiguratorContext) {
        stage = .ended
        pending = nil
        context.act(.end(how))
    }
}
