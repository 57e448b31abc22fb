import Cryptography
import MeshBase
import NetAddress

/// The new machine's side of the encrypted request-response phase.
extension Enrollee {
    mutating func receive(
        request number: UInt32, _ sealed: [UInt8], in name: [UInt8], from source: SocketAddress,
        _ context: inout EnrolleeContext
    ) {
        guard let session = sessions[name], let keys = session.keys else { return }
        if number == session.number, sealed == session.request, let answer = session.answer {
            context.act(.send(answer, to: source))
            return
        }
        // Once the guesses are used up, even the correct code is ignored.
        guard number == session.number &+ 1, session.number == 0 || session.answer != nil,
            number > 1 || guessesLeft > 0
        else { return }
        guard let request = keys.openRequest(sealed, number: number, session: name) else {
            if number == 1 { refuse(name, sealed, from: source, &context) }
            return
        }
        if number == 1 {
            guard case .hello(let member, let mesh) = request, case .open = phase else { return }
            sessions[name]?.member = member
            sessions[name]?.mesh = mesh
        } else if name != acceptedSession {
            return
        }
        sessions[name]?.heardAt = context.now
        sessions[name]?.number = number
        sessions[name]?.request = sealed
        sessions[name]?.answer = nil
        handle(request, in: name, from: source, keys, &context)
    }

    /// Rejects a first request that failed to decrypt, which means that the code was wrong.
    private mutating func refuse(
        _ name: [UInt8], _ sealed: [UInt8], from source: SocketAddress,
        _ context: inout EnrolleeContext
    ) {
        guard case .open = phase else { return }
        guessesLeft -= 1
        let refusal = PairingMessage.refusal(guessesLeft: UInt8(clamping: guessesLeft))
            .encoded(session: name)
        sessions[name]?.number = 1
        sessions[name]?.request = sealed
        sessions[name]?.answer = refusal
        context.act(.send(refusal, to: source))
        context.act(.show(.wrongCode(from: source, guessesLeft: guessesLeft)))
        endIfOutOfGuesses(&context)
    }

    /// A member that has already proved the code may continue.
    private mutating func endIfOutOfGuesses(_ context: inout EnrolleeContext) {
        if guessesLeft <= 0, acceptedSession == nil { end(.guessesUsedUp, &context) }
    }

    private mutating func handle(
        _ request: PairingRequest, in name: [UInt8], from source: SocketAddress,
        _ keys: PairingKeys, _ context: inout EnrolleeContext
    ) {
        switch request {
        case .hello: greet(name, from: source, keys, &context)
        case .wait: answer(.received, in: name, to: source, &context)
        case .part(let index, let count, let bytes):
            guard case .open = phase else { return }
            switch add(bytes, at: index, of: count, in: name) {
            case .incomplete: answer(.received, in: name, to: source, &context)
            case .refused:
                answer(.failed("the message is corrupt"), in: name, to: source, &context)
            case .complete(let package):
                phase = .storing(member: source)
                context.act(.store(package, from: source))
            }
        case .cancel:
            answer(.received, in: name, to: source, &context)
            guard case .open = phase else { return }
            release(.memberCancelled, &context)
        case .bye:
            if case .done(let how, _) = phase { end(how, &context) }
        }
    }

    private mutating func greet(
        _ name: [UInt8], from source: SocketAddress, _ keys: PairingKeys,
        _ context: inout EnrolleeContext
    ) {
        guard let session = sessions[name] else { return }
        if let first = acceptedSession {
            guard first != name else {
                return answer(.received, in: name, to: source, &context)
            }
            rivals = rivals == .max ? .max : rivals + 1
            let member = sessions[first]?.member ?? ""
            answer(.taken(by: member), in: name, to: source, &context)
            context.act(
                .show(
                    .secondMemberRejected(name: session.member, mesh: session.mesh, address: source)
                ))
            return
        }
        acceptedSession = name
        // Show the words here before the member prompts its user to compare them.
        context.act(
            .show(
                .member(
                    name: session.member, mesh: session.mesh, address: source, words: keys.words)))
        let signature = key.sign(keys.signedBytes).bytes
        answer(.welcome(signature: signature, host: host), in: name, to: source, &context)
    }

    private enum Addition {
        case incomplete, refused
        case complete(PairingPackage)
    }

    private mutating func add(
        _ bytes: [UInt8], at index: UInt8, of count: UInt8, in name: [UInt8]
    ) -> Addition {
        guard index < count, count <= PairingPackage.partLimit,
            bytes.count <= PairingPackage.partSize, var parts = sessions[name]?.parts
        else { return .refused }
        parts[index] = bytes
        let known = (0..<count).compactMap { parts[$0] }
        let isComplete = known.count == Int(count)
        sessions[name]?.parts = isComplete ? [:] : parts
        guard isComplete else { return .incomplete }
        return (try? PairingPackage(joining: known)).map { .complete($0) } ?? .refused
    }

    private mutating func answer(
        _ content: PairingResponse.Content, in name: [UInt8], to source: SocketAddress,
        _ context: inout EnrolleeContext
    ) {
        guard let session = sessions[name], let keys = session.keys else { return }
        let answer = PairingResponse(rivals: rivals, content)
        let bytes = keys.seal(answer, number: session.number, session: name).encoded(session: name)
        sessions[name]?.answer = bytes
        context.act(.send(bytes, to: source))
    }

    // MARK: Completion

    /// Reports the result of storing the package, which is all or nothing.
    ///
    /// - Parameter problem: the error to show on the member's screen; `nil` on success.
    package mutating func stored(problem: String?, _ context: inout EnrolleeContext) {
        guard case .storing(let member) = phase, let acceptedSession else { return }
        phase = .done(
            problem.map { .storingFailed($0) } ?? .paired,
            until: context.now + Enrollee.silenceLimit)
        answer(problem.map { .failed($0) } ?? .stored, in: acceptedSession, to: member, &context)
    }

    /// Handles expiry of the code, the member's idle timeout and the end of the linger period.
    package mutating func timeout(_ context: inout EnrolleeContext) {
        guard let deadline, deadline <= context.now else { return }
        switch phase {
        case .open:
            if acceptedSession == nil {
                end(.expired, &context)
            } else {
                release(.memberTimedOut, &context)
            }
        case .done(let how, _): end(how, &context)
        case .storing, .ended: return
        }
    }

    private mutating func release(_ news: EnrolleeEvent, _ context: inout EnrolleeContext) {
        // Discard the received parts, but keep the last response for retransmission.
        if let acceptedSession { sessions[acceptedSession]?.parts = [:] }
        acceptedSession = nil
        rivals = 0
        context.act(.show(news))
        endIfOutOfGuesses(&context)
    }

    private mutating func end(_ how: EnrolleeResult, _ context: inout EnrolleeContext) {
        phase = .ended
        sessions = [:]
        context.act(.end(how))
    }
}
