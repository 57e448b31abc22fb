import AccessPolicy
import MeshBase

/// A request from a member that has some access to this node.
package struct IncomingCall: Hashable, Sendable {
    package let caller: NodeID
    let id: UInt64
    package let access: MachineAccess
    package let request: [UInt8]
}

package enum CallOutput: Hashable, Sendable {
    /// Pass the response to ``Node/respond(to:with:_:)``.
    case serve(IncomingCall)
    case finished(id: UInt64, Result<[UInt8], CallFailure>)
}

/// The node component that carries requests and responses between nodes.
///
/// Only the caller retransmits, and it pulls the response with a sliding window. A request is served
/// at most once.
package struct Calls: Sendable {
    private struct Outgoing: Sendable {
        let target: NodeID
        /// `nil` once it has arrived.
        var request: [UInt8]?
        var parts: [UInt16: [UInt8]] = [:]
        var firstMissing: UInt16 = 0
        /// 0 until a part has arrived.
        var partCount: UInt16 = 0
        /// How many parts may be on their way.
        var window: UInt16 = Calls.batch
        /// The window is measured when all parts before this one have arrived.
        var windowEnd: UInt16 = Calls.batch
        var firstUnrequested: UInt16 = Calls.batch
        var retryAt: BootInstant
        var heardAt: BootInstant
        let endsAt: BootInstant
    }

    private struct Incoming: Sendable {
        let caller: NodeID
        let id: UInt64
        var response: [UInt8]?
        var expiresAt: BootInstant
    }

    private var outgoing: [UInt64: Outgoing] = [:]
    /// Oldest first.
    private var incoming: [Incoming] = []
    /// The calls whose responses were acknowledged and discarded, oldest first.
    private var acknowledged: [(caller: NodeID, id: UInt64, expiresAt: BootInstant)] = []

    /// The number of parts that respond to one message.
    private static let batch: UInt16 = 16
    /// A quarter of the ring through which frames reach the control thread.
    private static let windowLimit: UInt16 = 128
    private static let retryInterval = Duration.milliseconds(400)
    /// Long enough to find a relay and to open a session.
    private static let silenceLimit = Duration.seconds(8)
    private static let durationLimit = Duration.seconds(90)
    /// Longer than a caller repeats its request.
    private static let responseLifetime = silenceLimit + .seconds(2)
    private static let outgoingLimit = 256
    private static let incomingLimit = 256
    /// Further responses are stored until they expire.
    private static let acknowledgedLimit: Int = 4_096
    /// For each caller.
    private static let runningLimit = 8
    private static let storedByteLimit = 16 << 20

    var deadline: BootInstant? {
        guard !outgoing.isEmpty || !incoming.isEmpty else { return nil }
        return earlier(outgoing.values.map(\.retryAt).min(), incoming.map(\.expiresAt).min())
    }

    mutating func runTimers(_ context: inout StepContext) {
        let now = context.now.boot
        guard let deadline, deadline <= now else { return }
        incoming.removeAll { $0.expiresAt <= now }
        for id in outgoing.keys.sorted() {
            guard let call = outgoing[id], call.retryAt <= now else { continue }
            if now < min(call.heardAt + Self.silenceLimit, call.endsAt) {
                restart(id, window: Self.batch, &context)
            } else {
                finish(id, .failure(.timedOut), &context)
            }
        }
    }

    /// - Parameter access: what the sender may do on this node now.
    mutating func receive(
        _ bytes: [UInt8], from peer: NodeID, access: MachineAccess, _ context: inout StepContext
    ) {
        guard let message = try? CallMessage(decoding: bytes) else {
            return context.drop("malformed frame")
        }
        switch message.body {
        case .request, .fetch:
            guard !access.isEmpty else {
                return send(.rejected(.denied), message.id, to: peer, &context)
            }
            serve(message, from: peer, access: access, &context)
        case .part, .working, .rejected:
            if outgoing[message.id]?.target == peer { collect(message, &context) }
        }
    }

    private func send(
        _ body: CallMessage.Body, _ id: UInt64, to peer: NodeID, _ context: inout StepContext
    ) {
        context.emit(
            .frame(ControlFrame(kind: .call, body: CallMessage(id: id, body).encoded), to: peer))
    }

    // MARK: - Calling

    /// Sends a request to a member.
    ///
    /// - Returns: the ID of the ``CallOutput/finished(id:_:)`` that follows in a later step.
    package mutating func begin(
        _ request: [UInt8], to member: Member?, _ context: inout StepContext
    )
        throws(CallFailure) -> UInt64
    {
        guard let member, member.mayBePresent, member.facts.areKnown else { throw .offline }
        guard request.count <= CallMessage.partSize else { throw .tooLarge }
        guard outgoing.count < Self.outgoingLimit else { throw .busy }
        let (id, now) = (context.random.next(), context.now.boot)
        outgoing[id] = Outgoing(
            target: member.certificate.nodeID, request: request, retryAt: now, heardAt: now,
            endsAt: now + Self.durationLimit)
        restart(id, window: Self.batch, &context)
        return id
    }

    /// Sends the request, or fetches again from the first part that is missing.
    private mutating func restart(_ id: UInt64, window: UInt16, _ context: inout StepContext) {
        guard var call = outgoing.removeValue(forKey: id) else { return }
        call.window = window
        call.windowEnd = call.firstMissing + window
        call.firstUnrequested = call.firstMissing + Self.batch
        call.retryAt = context.now.boot + Self.retryInterval
        let body = call.request.map(CallMessage.Body.request) ?? .fetch(from: call.firstMissing)
        send(body, id, to: call.target, &context)
        fillWindow(of: &call, id, &context)
        outgoing[id] = call
    }

    private func fillWindow(of call: inout Outgoing, _ id: UInt64, _ context: inout StepContext) {
        call.firstUnrequested = max(call.firstUnrequested, call.firstMissing)
        while call.firstUnrequested < call.partCount,
            call.firstUnrequested + Self.batch <= call.firstMissing + call.window
        {
            send(.fetch(from: call.firstUnrequested), id, to: call.target, &context)
            call.firstUnrequested += Self.batch
        }
    }

    private mutating func collect(_ message: CallMessage, _ context: inout StepContext) {
        if case .rejected(let reason) = message.body {
            return finish(message.id, .failure(reason), &context)
        }
        guard var call = outgoing.removeValue(forKey: message.id) else { return }
        (call.request, call.heardAt) = (nil, context.now.boot)
        var hasGap = false
        if case .part(let index, let count, let bytes) = message.body {
            hasGap =
                call.parts.updateValue(bytes, forKey: index) == nil
                && index + 1 == min(call.firstUnrequested, count) && index > call.firstMissing
            call.partCount = count
            while call.parts[call.firstMissing] != nil { call.firstMissing += 1 }
            guard call.firstMissing < count else {
                if count > Self.batch {
                    send(.fetch(from: count), message.id, to: call.target, &context)
                }
                return finish(
                    message.id, .success((0..<count).flatMap { call.parts[$0] ?? [] }), &context)
            }
        }
        if call.firstMissing >= call.windowEnd {
            // A window grows only if twice as much would arrive in time, which spares slow links.
            if context.now.boot + Self.retryInterval / 2 < call.retryAt {
                call.window = min(call.window * 2, Self.windowLimit)
            }
            call.windowEnd = call.firstMissing + call.window
            call.retryAt = context.now.boot + Self.retryInterval
        }
        fillWindow(of: &call, message.id, &context)
        outgoing[message.id] = call
        // The last part that was requested has overtaken another, which is probably lost.
        if hasGap { restart(message.id, window: max(call.window / 2, Self.batch), &context) }
    }

    private mutating func finish(
        _ id: UInt64, _ result: Result<[UInt8], CallFailure>, _ context: inout StepContext
    ) {
        outgoing[id] = nil
        context.act(.call(.finished(id: id, result)))
    }

    // MARK: - Serving

    private mutating func serve(
        _ message: CallMessage, from peer: NodeID, access: MachineAccess,
        _ context: inout StepContext
    ) {
        if let index = incoming.firstIndex(where: { $0.id == message.id && $0.caller == peer }) {
            let first: UInt16 = if case .fetch(let first) = message.body { first } else { 0 }
            return sendResponse(at: index, from: Int(first), &context)
        }
        guard case .request(let request) = message.body else {
            return send(.rejected(.forgotten), message.id, to: peer, &context)
        }
        guard !acknowledged.contains(where: { $0.id == message.id && $0.caller == peer }) else {
            return
        }
        guard incoming.count < Self.incomingLimit,
            incoming.count(where: { $0.caller == peer && $0.response == nil }) < Self.runningLimit,
            incoming.reduce(0, { $0 + ($1.response?.count ?? 0) }) < Self.storedByteLimit
        else { return send(.rejected(.busy), message.id, to: peer, &context) }
        incoming.append(
            Incoming(caller: peer, id: message.id, expiresAt: context.now.boot + Self.durationLimit)
        )
        context.act(
            .call(
                .serve(IncomingCall(caller: peer, id: message.id, access: access, request: request))
            ))
    }

    package mutating func respond(
        to call: IncomingCall, with response: [UInt8], _ context: inout StepContext
    ) {
        guard
            let index = incoming.firstIndex(where: { $0.id == call.id && $0.caller == call.caller })
        else { return }
        incoming[index].response = response
        sendResponse(at: index, from: 0, &context)
    }

    private mutating func sendResponse(
        at position: Int, from first: Int, _ context: inout StepContext
    ) {
        let (call, size) = (incoming[position], CallMessage.partSize)
        guard let response = call.response else {
            return send(.working, call.id, to: call.caller, &context)
        }
        incoming[position].expiresAt = context.now.boot + Self.responseLifetime
        let count = response.count / size + 1
        guard count <= CallMessage.partLimit else {
            return send(.rejected(.tooLarge), call.id, to: call.caller, &context)
        }
        guard first < count else { return discardResponse(at: position, now: context.now.boot) }
        let frames = (first..<min(first + Int(Self.batch), count)).map { index in
            let bytes = Array(response[(index * size)..<min((index + 1) * size, response.count)])
            let part = CallMessage.Body.part(
                index: UInt16(clamping: index), count: UInt16(clamping: count), bytes)
            return ControlFrame(kind: .call, body: CallMessage(id: call.id, part).encoded)
        }
        // The last part is shorter.
        guard first + frames.count == count else {
            return context.emit(.frames(frames, to: call.caller))
        }
        for frame in frames { context.emit(.frame(frame, to: call.caller)) }
    }

    /// Keeps only the ID, so that a delayed copy of the request is not served.
    private mutating func discardResponse(at position: Int, now: BootInstant) {
        acknowledged.removeAll { $0.expiresAt <= now }
        guard acknowledged.count < Self.acknowledgedLimit else { return }
        let call = incoming.remove(at: position)
        acknowledged.append((call.caller, call.id, call.expiresAt))
    }
}
