import LinuxIO
import MeshBase
import NetAddress
import Proxy
import Transport

/// Relays between a local application's socket and a stream to a member. Used by the proxy's thread.
///
/// A FIN from either side is forwarded as a FIN. Every other ending resets both sides.
final class ProxyConnection {
    enum Phase {
        /// The client has not sent its target yet.
        case handshake
        case connectingToMember
        /// A member has connected to a served port.
        case connectingToServer
        case relaying
        /// Sends an error and discards input, because closing with unread input would reset the
        /// connection before the client has read the error.
        case rejecting
        case closed
    }

    let token: UInt64
    /// Whether a member opened the connection.
    let isIncoming: Bool
    private(set) var phase: Phase
    private(set) var socket: RelaySocket
    private(set) var stream: UserspaceTCPStream?
    /// Addresses of the member or the local server that were not tried yet.
    var candidates: ArraySlice<SocketAddress> = []
    private let limitLog: LimitLog
    private let openedAt: BootInstant
    /// When the current phase or address times out; `nil` while relaying.
    private(set) var deadline: BootInstant?
    /// When to stop connecting for a client that has probably left.
    private(set) var abandonAt: BootInstant?
    /// `nil` at a forwarded or served port, and once the member is connected.
    private var handshake: ProxyHandshake?
    private var exchange: HTTPExchange?
    /// Handshakes, HTTP heads and early data. Other bytes wait in the socket or in the stream.
    private var toSocket: ArraySlice<UInt8> = []
    private var toStream: ArraySlice<UInt8> = []
    private var socketHasEnded = false
    private var hasSentEnd = false
    private var isProbing = false

    /// Clients send their handshake at once, and members respond within a few round trips.
    private static let setupTimeout = Duration.seconds(10)
    /// A FIN may be a half-close, so a reachable member still gets the time to respond.
    private static let gracePeriod = Duration.seconds(2)
    /// An attempt that has taken this long is unlikely to succeed.
    private static let evictionAge = Duration.seconds(1)
    /// Bytes that are read while connecting, in order to see a FIN that follows them.
    private static let earlyDataLimit = 65_536
    /// Reads from one socket before other connections have their turn.
    private static let burst = 8
    private static let probeSeconds: Int32 = 15

    /// - Parameters:
    ///   - handshake: for a client of the SOCKS5 and HTTP proxy.
    ///   - stream: for a connection that a member opened.
    init(
        _ token: UInt64, _ socket: RelaySocket, handshake: ProxyHandshake?,
        stream: UserspaceTCPStream?,
        _ limitLog: LimitLog
    ) {
        self.token = token
        self.socket = socket
        self.handshake = handshake
        self.stream = stream
        self.limitLog = limitLog
        isIncoming = stream != nil
        phase = stream == nil ? .handshake : .connectingToServer
        openedAt = SystemClock.boot()
        deadline = openedAt + Self.setupTimeout
    }

    var interest: ReadinessPoller.Interest {
        var interest: ReadinessPoller.Interest = inputRoom > 0 ? .input : []
        let hasOutput = !toSocket.isEmpty || phase == .relaying && stream?.unread.isEmpty == false
        if hasOutput || phase == .connectingToServer { interest.insert(.output) }
        return interest
    }

    /// How many bytes may be read from the socket now.
    private var inputRoom: Int {
        guard !socketHasEnded else { return 0 }
        switch phase {
        case .handshake: return handshake?.room ?? 0
        case .connectingToMember: return max(Self.earlyDataLimit - toStream.count, 0)
        case .relaying:
            guard let stream, !stream.hasFailed else { return 1 }
            return toStream.isEmpty ? stream.room : 0
        case .rejecting: return .max
        case .connectingToServer, .closed: return 0
        }
    }

    /// Whether the connection is not established and its client has probably left.
    var isAbandoned: Bool {
        phase == .rejecting || phase != .relaying && (socketHasEnded || abandonAt != nil)
    }

    func isStalled(at now: BootInstant) -> Bool {
        phase != .relaying && now - openedAt >= Self.evictionAge
    }

    /// Frees the stream. Both sides are reset unless the transfer was complete.
    func close() {
        phase = .closed
        dropStream()
    }

    func dropStream() {
        stream?.end()
        stream = nil
    }

    private func finish() {
        socket.finish()
        close()
    }

    // MARK: - Connecting

    /// Reads the client's handshake. Returns its target once it is complete.
    func readHandshake(through buffer: UnsafeMutableBufferPointer<UInt8>) -> ProxyTarget? {
        switch socket.receive(into: buffer, limit: inputRoom) {
        case .bytes(let bytes): handshake?.append(bytes)
        case .nothing: return nil
        case .ended:
            finish()
            return nil
        }
        while let step = handshake?.next() {
            switch step {
            case .wait: return nil
            case .reply(let bytes): toSocket += bytes
            case .connect(let target):
                exchange = handshake?.exchange
                toStream = (exchange?.requestHead ?? [])[...]
                (handshake?.rest ?? []).withUnsafeBufferPointer { forward($0) }
                return phase == .handshake ? target : nil
            case .refuse(let bytes):
                if handshake?.room == 0 { reportLongHead("request") }
                reject(with: bytes)
            }
        }
        return nil
    }

    func wait(for stream: UserspaceTCPStream) {
        self.stream = stream
        phase = .connectingToMember
        deadline = SystemClock.boot() + Self.setupTimeout
    }

    /// Reports that the member cannot be reached: in the client's protocol, or with a reset.
    func refuse(_ outcome: ProxyOutcome) {
        guard let handshake else { return close() }
        reject(with: handshake.answer(outcome))
    }

    private func reject(with response: [UInt8]) {
        dropStream()
        toSocket += response
        (handshake, exchange, toStream, abandonAt) = (nil, nil, [], nil)
        phase = .rejecting
        deadline = SystemClock.boot() + Self.gracePeriod
        socket.finish()
    }

    private func reportLongHead(_ kind: String) {
        limitLog.report(
            "the proxy rejected an HTTP \(kind): its header exceeds the limit of "
                + "\(ProxyHandshake.inputLimit) bytes")
    }

    /// Call it when the side that was connecting is established.
    func startRelaying() {
        toSocket += handshake?.answer(.connected) ?? []
        (handshake, deadline, abandonAt, candidates) = (nil, nil, nil, [])
        phase = .relaying
    }

    /// Handles the result of connecting to the local server, and tries its next address on failure.
    func finishConnectingToServer() {
        if socket.finishConnecting() { return startRelaying() }
        guard let next = RelaySocket.connect(toNextOf: &candidates) else { return close() }
        socket = next
    }

    // MARK: - Relaying

    /// Moves the bytes that both sides accept now, and updates ``phase``.
    func relay(through buffer: UnsafeMutableBufferPointer<UInt8>) {
        socket.send(from: &toSocket)
        switch phase {
        case .handshake, .closed: break
        case .connectingToMember:
            readSocket(through: buffer)
            // Bytes that a client wrote into a tunnel before closing are still to be delivered.
            if socketHasEnded, toStream.isEmpty || exchange != nil { startGracePeriod() }
        case .connectingToServer:
            if stream?.hasFailed == true { startGracePeriod() }
        case .relaying:
            sendToMember(through: buffer)
            sendToApplication()
            // A response that the application sent just before its reset is still forwarded.
            if socket.hasFailed { readSocket(through: buffer) } else { forwardEnding() }
        case .rejecting: readSocket(through: buffer)
        }
        if phase == .rejecting, toSocket.isEmpty {
            shutdownWrite()
            if socketHasEnded { close() }
        }
        if socket.hasFailed { close() }
    }

    private func startGracePeriod() {
        abandonAt = abandonAt ?? SystemClock.boot() + Self.gracePeriod
    }

    private func readSocket(through buffer: UnsafeMutableBufferPointer<UInt8>) {
        for _ in 0..<Self.burst {
            switch socket.receive(into: buffer, limit: inputRoom) {
            case .bytes(let bytes): forward(bytes)
            case .nothing: return
            case .ended: socketHasEnded = true
            }
        }
    }

    /// Sends bytes from the application to the member, or queues them while connecting.
    private func forward(_ bytes: UnsafeBufferPointer<UInt8>) {
        guard phase != .rejecting else { return }
        do throws(HTTPRejection) {
            let count = try exchange?.bodyCount(in: bytes) ?? bytes.count
            let payload = UnsafeBufferPointer(rebasing: bytes.prefix(count))
            if phase != .relaying {
                toStream += payload
            } else if stream?.write(payload) != true {
                fail(with: .noResponse)
            }
        } catch {
            fail(with: error)
        }
    }

    private func sendToMember(through buffer: UnsafeMutableBufferPointer<UInt8>) {
        while let stream, !toStream.isEmpty, stream.room > 0 {
            let part = toStream.prefix(stream.room)
            guard part.withUnsafeBufferPointer({ stream.write($0) }) else { return close() }
            toStream = part.count == toStream.count ? [] : toStream.dropFirst(part.count)
        }
        // What the member sent before a reset is delivered before a write can fail.
        if stream?.hasFailed == true { sendToApplication() }
        readSocket(through: buffer)
        guard let stream, socketHasEnded, toStream.isEmpty else { return }
        stream.shutdownWrite()
        // lwIP sends no keepalives after its FIN. Probing the socket instead frees the slot once the
        // application has closed it, even if the member never closes.
        if !isProbing, stream.isAcknowledged {
            isProbing = true
            socket.keepAlive(every: Self.probeSeconds)
        }
    }

    private func sendToApplication() {
        while let stream, toSocket.isEmpty, !stream.unread.isEmpty {
            let unread = stream.unread
            guard exchange?.isAwaitingResponse == true else {
                return stream.consume(socket.send(unread))
            }
            do throws(HTTPRejection) {
                toSocket += try exchange?.forwardResponse(unread) ?? []
                stream.consume(unread.count)
            } catch {
                if error == .responseHeadTooLong { reportLongHead("response") }
                fail(with: error)
            }
            socket.send(from: &toSocket)
        }
    }

    /// Forwards the member's FIN or reset.
    private func forwardEnding() {
        guard let stream, stream.hasEnded || stream.hasFailed else { return }
        // After a FIN the member's data is complete, and is delivered even if a reset follows.
        guard stream.hasEnded else { return fail(with: .noResponse) }
        guard stream.unread.isEmpty, toSocket.isEmpty else { return }
        guard exchange?.isAwaitingResponse != true else { return fail(with: .noResponse) }
        shutdownWrite()
        if stream.hasFailed || socketHasEnded && toStream.isEmpty { finish() }
    }

    private func shutdownWrite() {
        if !hasSentEnd { socket.shutdownWrite() }
        hasSentEnd = true
    }

    /// Sends `rejection` to an HTTP client whose response has not begun, and resets any other client.
    private func fail(with rejection: HTTPRejection) {
        if exchange?.isAwaitingResponse == true { reject(with: rejection.bytes) } else { close() }
    }
}
