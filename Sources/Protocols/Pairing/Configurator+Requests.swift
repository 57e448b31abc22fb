import Cryptography
import MeshBase
import NetAddress

/// The member's side of the encrypted request-response phase.
extension Configurator {
    /// Applies the user's decision on whether both screens show the same words.
    package mutating func decide(
        _ isSame: Bool, at now: BootInstant, into actions: inout [ConfiguratorAction]
    ) {
        guard case .comparing(let machine) = stage else { return }
        stage = isSame ? .delivering(machine, sent: 0) : .cancelling(machine)
        // Wait for the response to a pending request first.
        if pending?.hasResponse != false { proceed(at: now, into: &actions) }
    }

    /// Sends or schedules the next request of the current stage.
    private mutating func proceed(
        at now: BootInstant, into actions: inout [ConfiguratorAction]
    ) {
        switch stage {
        case .delivering(let machine, let sent):
            guard sent < parts.count else { return }
            stage = .delivering(machine, sent: sent + 1)
            let part = PairingRequest.part(
                index: UInt8(sent), count: UInt8(parts.count), bytes: parts[sent])
            request(part, at: now, into: &actions)
        case .cancelling: request(.cancel, at: now, into: &actions)
        case .comparing:
            pending?.hasResponse = true
            pending?.nextAt = now + Configurator.waitInterval
            pending?.giveUpAt = .distantFuture
        case .finding, .sharing, .greeting, .ended: return
        }
    }

    /// Sends a request, encrypted with the session key.
    mutating func request(
        _ request: PairingRequest, at now: BootInstant, into actions: inout [ConfiguratorAction]
    ) {
        guard var machine, let keys = machine.keys else { return }
        machine.number &+= 1
        update(machine)
        say(
            keys.seal(request, number: machine.number, session: session), to: machine.address,
            at: now, into: &actions)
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
        answer number: UInt32, _ sealed: [UInt8], at now: BootInstant,
        into actions: inout [ConfiguratorAction]
    ) {
        guard let machine, let keys = machine.keys, number == machine.number,
            pending?.hasResponse == false,
            let answer = keys.openResponse(sealed, number: number, session: session)
        else { return }
        if case .taken(let name) = answer.content { return end(.taken(by: name), into: &actions) }
        if answer.rivals > rivals {
            rivals = answer.rivals
            actions.append(.warn(rivals: Int(rivals)))
        }
        switch answer.content {
        case .welcome(let signature, let host):
            guard case .greeting = stage else { return }
            welcome(signature, from: host, keys, at: now, into: &actions)
        case .taken: return
        case .received: received(at: now, into: &actions)
        case .stored:
            request(.bye, at: now, into: &actions)
            end(.delivered(host: machine.host), into: &actions)
        case .failed(let reason):
            request(.bye, at: now, into: &actions)
            end(.refused(reason), into: &actions)
        }
    }

    private mutating func welcome(
        _ signature: [UInt8], from host: String, _ keys: PairingKeys, at now: BootInstant,
        into actions: inout [ConfiguratorAction]
    ) {
        guard var machine else { return }
        machine.host = host
        guard let key = code.key else {
            stage = .comparing(machine)
            confirmationDeadline = now + Configurator.decisionLimit
            actions.append(.compare(words: keys.words, host: host, address: machine.address))
            return proceed(at: now, into: &actions)
        }
        guard Signature(signature)?.isValid(for: keys.signedBytes, by: key) == true else {
            request(.cancel, at: now, into: &actions)
            return end(.impostor, into: &actions)
        }
        stage = .delivering(machine, sent: 0)
        proceed(at: now, into: &actions)
    }

    private mutating func received(
        at now: BootInstant, into actions: inout [ConfiguratorAction]
    ) {
        switch stage {
        case .comparing, .delivering: proceed(at: now, into: &actions)
        case .cancelling: end(.cancelled, into: &actions)
        case .finding, .sharing, .greeting, .ended: return
        }
    }
}
