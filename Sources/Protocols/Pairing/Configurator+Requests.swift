import Cryptography
import MeshBase
import NetAddress

/// The member's side of the encrypted request-response phase.
extension Configurator {
    /// Applies the user's decision on whether both screens show the same words.
    package mutating func decide(_ isSame: Bool, _ context: inout ConfiguratorContext) {
        guard case .comparing(let machine) = stage else { return }
        stage = isSame ? .delivering(machine, sent: 0) : .cancelling(machine)
        // Wait for the response to a pending request first.
        if pending?.hasResponse != false { proceed(&context) }
    }

    /// Sends or schedules the next request of the current stage.
    private mutating func proceed(_ context: inout ConfiguratorContext) {
        switch stage {
        case .delivering(let machine, let sent):
            guard sent < parts.count else { return }
            stage = .delivering(machine, sent: sent + 1)
            let part = PairingRequest.part(
                index: UInt8(sent), count: UInt8(parts.count), bytes: parts[sent])
            request(part, &context)
        case .cancelling: request(.cancel, &context)
        case .comparing:
            pending?.hasResponse = true
            pending?.nextAt = context.now + Configurator.waitInterval
            pending?.giveUpAt = .distantFuture
        case .finding, .sharing, .greeting, .ended: return
        }
    }

    /// Sends a request, encrypted with the session key.
    mutating func request(_ request: PairingRequest, _ context: inout ConfiguratorContext) {
        guard var machine, let keys = machine.keys else { return }
        machine.number &+= 1
        update(machine)
        say(
            keys.seal(request, number: machine.number, session: session), to: machine.address,
            &context)
    }

    private mutating func update(_ machine: Machine) {
        switch stage {
        case .greeting: stage = .greeting(machine)
        case .comparing: stage = .comparing(machine)
        case .delivering(_, let sent): stage = .delivering(machine, sent: sent)
        case .cancelling: stage = .cancelling(machine)
        case .finding, .sharing, .ended: return
        }
    }

    mutating func receive(
        answer number: UInt32, _ sealed: [UInt8], _ context: inout ConfiguratorContext
    ) {
        guard let machine, let keys = machine.keys, number == machine.number,
            pending?.hasResponse == false,
            let answer = keys.openResponse(sealed, number: number, session: session)
        else { return }
        if case .taken(let name) = answer.content { return end(.taken(by: name), &context) }
        if answer.rivals > rivals {
            rivals = answer.rivals
            context.act(.warn(rivals: Int(rivals)))
        }
        switch answer.content {
        case .welcome(let signature, let host):
            guard case .greeting = stage else { return }
            welcome(signature, from: host, keys, &context)
        case .taken: return
        case .received: received(&context)
        case .stored:
            request(.bye, &context)
            end(.delivered(host: machine.host), &context)
        case .failed(let reason):
            request(.bye, &context)
            end(.refused(reason), &context)
        }
    }

    private mutating func welcome(
        _ signature: [UInt8], from host: String, _ keys: PairingKeys,
        _ context: inout ConfiguratorContext
    ) {
        guard var machine else { return }
        machine.host = host
        guard let key = code.key else {
            stage = .comparing(machine)
            confirmationDeadline = context.now + Configurator.decisionLimit
            context.act(.compare(words: keys.words, host: host, address: machine.address))
            return proceed(&context)
        }
        guard Signature(signature)?.isValid(for: keys.signedBytes, by: key) == true else {
            request(.cancel, &context)
            return end(.impostor, &context)
        }
        stage = .delivering(machine, sent: 0)
        proceed(&context)
    }

    private mutating func received(_ context: inout ConfiguratorContext) {
        switch stage {
        case .comparing, .delivering: proceed(&context)
        case .cancelling: end(.cancelled, &context)
        case .finding, .sharing, .greeting, .ended: return
        }
    }
}
