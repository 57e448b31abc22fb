import DNS
import LinuxIO
import MeshBase
import NetAddress
import Proxy
import Transport

/// Completes the requests of ``MemberStreams``. Used by the proxy's thread.
final class MemberStreamTable {
    private let mailbox: MemberStreams
    private let stack: UserspaceTCPStack
    private var streams: [UInt64: MemberStream] = [:]

    /// IDs are also the streams' tokens, above those of the proxy's sockets.
    static let firstID: UInt64 = 1 << 63
    /// A connection buffers at most two windows, like those of the proxy.
    private static let streamLimit: Int = 1_024

    init(_ mailbox: MemberStreams, _ stack: UserspaceTCPStack) {
        self.mailbox = mailbox
        self.stack = stack
    }

    static func owns(_ stream: UserspaceTCPStream) -> Bool { stream.token >= firstID }

    /// Whether an operation has a deadline, so that ``advance(names:)`` must be called regularly.
    var isBusy: Bool { streams.values.contains { $0.deadline != nil } }

    /// Starts new requests, and completes those that the stack allows.
    func advance(names: NameTable?) {
        for request in mailbox.takeRequests() {
            switch request {
            case .reset(let id): streams.removeValue(forKey: id)?.end(.closed)
            case .perform(let operation, let id, let reply):
                do throws(MemberStreams.Failure) {
                    if case .connect(let target) = operation { try open(id, to: target, names) }
                    guard let stream = streams[id] else { throw .closed }
                    try stream.begin(operation, reply)
                } catch {
                    reply.resume(returning: .failure(error))
                }
            }
        }
        guard !streams.isEmpty else { return }
        let now = SystemClock.boot()
        streams = streams.filter { $0.value.advance(on: stack, id: $0.key, at: now) }
    }

    /// Resets every connection, and fails pending and later requests.
    func stop() {
        for stream in streams.values { stream.end(.stopped) }
        streams = [:]
        mailbox.stop()
    }

    private func open(
        _ id: UInt64, to target: ProxyTarget, _ names: NameTable?
    ) throws(MemberStreams.Failure) {
        guard streams.count < Self.streamLimit else {
            throw .tooManyConnections(limit: Self.streamLimit)
        }
        switch names?.route(to: target) {
        case nil: throw .notConnected(.unknownName)
        case .failure(let outcome): throw .notConnected(outcome)
        case .success(let addresses): streams[id] = MemberStream(candidates: addresses[...])
        }
    }
}

/// One connection, with at most one pending read and one other pending operation.
private final class MemberStream {
    private var stream: UserspaceTCPStream?
    private var candidates: ArraySlice<SocketAddress>
    private var reading: (limit: Int, reply: MemberStreams.Reply)?
    private var pending: (operation: MemberStreams.Operation, reply: MemberStreams.Reply)?
    private var unsent: ArraySlice<UInt8> = []
    private var hasSentEnd: Bool = false
    /// When connecting to the current address, or closing, times out.
    private(set) var deadline: BootInstant?

    private static let timeout: Duration = .seconds(10)
    /// How long closing waits for the member's FIN, after which the connection is reset.
    private static let linger: Duration = .seconds(2)

    init(candidates: ArraySlice<SocketAddress>) {
        self.candidates = candidates
    }

    func begin(
        _ operation: MemberStreams.Operation, _ reply: MemberStreams.Reply
    ) throws(MemberStreams.Failure) {
        if case .read(let limit) = operation {
            guard reading == nil else { throw .busy }
            reading = (limit, reply)
            return
        }
        guard pending == nil else { throw .busy }
        switch operation {
        case .write(let bytes):
            guard !hasSentEnd else { throw .closed }
            unsent = bytes[...]
        case .close: deadline = SystemClock.boot() + (hasSentEnd ? Self.linger : Self.timeout)
        case .connect, .read, .finishWriting: break
        }
        pending = (operation, reply)
    }

    /// Frees the stream and fails the pending operations.
    func end(_ failure: MemberStreams.Failure) {
        stream?.end()
        stream = nil
        complete(.failure(failure))
        completeRead(.failure(failure))
    }

    /// Returns whether the connection still exists.
    func advance(on stack: UserspaceTCPStack, id: UInt64, at now: BootInstant) -> Bool {
        if case .connect = pending?.operation { connect(on: stack, id: id, at: now) }
        guard let stream else { return false }
        switch pending?.operation {
        case .write: write(to: stream)
        case .finishWriting:
            if sendEnd(on: stream) {
                complete(.success([]))
            } else if stream.hasFailed {
                complete(.failure(.broken))
            }
        case .close: return !close(stream, at: now)
        case .connect, .read, nil: break
        }
        guard self.stream != nil else { return false }
        read(from: stream)
        return true
    }

    /// Tries each address of the member, because a server may listen on only one family.
    private func connect(on stack: UserspaceTCPStack, id: UInt64, at now: BootInstant) {
        var outcome = ProxyOutcome.silent
        if let stream {
            if stream.isConnected {
                deadline = nil
                return complete(.success([]))
            }
            guard stream.hasFailed || isOverdue(at: now) else { return }
            if stream.wasRefused { outcome = .refused }
            stream.end()
            self.stream = nil
        }
        while stream == nil, let address = candidates.popFirst() {
            stream = stack.connect(to: address, token: id)
        }
        deadline = now + Self.timeout
        if stream == nil { end(.notConnected(outcome)) }
    }

    private func read(from stream: UserspaceTCPStream) {
        guard let limit = reading?.limit else { return }
        let bytes = Array(stream.unread.prefix(limit))
        if !bytes.isEmpty { stream.consume(bytes.count) }
        if !bytes.isEmpty || stream.hasEnded {
            completeRead(.success(bytes))
        } else if stream.hasFailed {
            completeRead(.failure(.broken))
        }
    }

    private func write(to stream: UserspaceTCPStream) {
        var isBroken = stream.hasFailed
        while !isBroken, !unsent.isEmpty, stream.room > 0 {
            let part = unsent.prefix(stream.room)
            isBroken = !part.withUnsafeBufferPointer { stream.write($0) }
            unsent = unsent.dropFirst(part.count)
        }
        // A stream with a gap must never look complete to the member.
        if isBroken, !stream.hasFailed { return end(.broken) }
        if isBroken || unsent.isEmpty { complete(isBroken ? .failure(.broken) : .success([])) }
    }

    /// Sends the FIN after all data is acknowledged, because a stream that both ends have finished
    /// no longer reports that. Returns whether the FIN is sent.
    private func sendEnd(on stream: UserspaceTCPStream) -> Bool {
        if !hasSentEnd, stream.isAcknowledged {
            stream.shutdownWrite()
            hasSentEnd = true
        }
        return hasSentEnd
    }

    /// Returns whether the connection has ended.
    private func close(_ stream: UserspaceTCPStream, at now: BootInstant) -> Bool {
        completeRead(.failure(.closed))
        if !stream.unread.isEmpty { stream.consume(stream.unread.count) }
        if !hasSentEnd, sendEnd(on: stream) { deadline = now + Self.linger }
        guard hasSentEnd && stream.hasEnded || stream.hasFailed || isOverdue(at: now) else {
            return false
        }
        if hasSentEnd { complete(.success([])) }
        end(.broken)
        return true
    }

    private func isOverdue(at now: BootInstant) -> Bool { deadline.map { $0 <= now } ?? false }

    private func complete(_ result: Result<[UInt8], MemberStreams.Failure>) {
        pending?.reply.resume(returning: result)
        (pending, unsent) = (nil, [])
    }

    private func completeRead(_ result: Result<[UInt8], MemberStreams.Failure>) {
        reading?.reply.resume(returning: result)
        reading = nil
    }
}
