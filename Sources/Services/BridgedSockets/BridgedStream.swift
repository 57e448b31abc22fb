import LinuxIO
import MeshBase
import NetAddress
import PathDiscovery
import Proxy
import Transport

/// A TCP connection that carries datagrams to and from a ``LoopbackSocket``.
final class BridgedStream {
    let connection: BufferedStream
    let loopback: LoopbackSocket
    let remote: SocketAddress
    /// `nil` for an inbound connection.
    let outboundKind: StreamKind?
    var loopbackToken: UInt64 = 0
    /// The exchange with an HTTP proxy, until that has connected to `remote`.
    var proxy: ProxyExchange?
    private var framing: StreamFraming
    private(set) var isConnected: Bool
    /// Whether the node has responded. It never responds to unauthenticated senders.
    private(set) var isProven: Bool
    private let openedAt: BootInstant
    private var hasReceived: Bool = false
    private var lastUse: BootInstant
    private var queueLimit: SendQueueLimit = SendQueueLimit()

    private static let chunk = 65_536

    init(
        _ socket: StreamSocket, loopback: LoopbackSocket, remote: SocketAddress,
        outboundKind: StreamKind?, tls: TLSSession?, at now: BootInstant
    ) {
        socket.setUnsentLimit(SendQueueLimit.kernelBytes)
        connection = BufferedStream(socket, tls: tls, isConnecting: outboundKind != nil)
        self.loopback = loopback
        self.remote = remote
        self.outboundKind = outboundKind
        isConnected = outboundKind == nil
        isProven = outboundKind != nil
        framing = StreamFraming(
            limit: outboundKind == nil
                ? StreamFraming.unauthenticatedLimit : StreamFraming.memberLimit)
        openedAt = now
        lastUse = now
    }

    var virtualAddress: SocketAddress { loopback.address }

    /// Whether the stream has failed, ended or timed out.
    func isOver(at now: BootInstant) -> Bool {
        if connection.hasFailed || connection.hasEnded { return true }
        if !isConnected || !isProven { return now - openedAt >= StreamTiming.opening }
        if !hasReceived { return now - openedAt >= StreamTiming.firstResponse }
        return now - lastUse >= StreamTiming.idle
    }

    /// Continues the connection attempt when the socket becomes ready.
    func connected(at now: BootInstant) {
        guard !isConnected else { return }
        guard connection.socket.pendingError == 0 else {
            connection.hasFailed = true
            return
        }
        switch proxy?.advance(on: connection.socket) {
        case .incomplete: return
        case .refused: return connection.hasFailed = true
        case .connected, nil: proxy = nil
        }
        isConnected = true
        lastUse = now
    }

    /// Forwards datagrams from the network to the node.
    ///
    /// - Parameter allowsUnauthenticated: rate-limits envelopes from a remote end that the node has not
    ///   responded to yet.
    func receive(at now: BootInstant, allowsUnauthenticated: (SocketAddress) -> Bool) {
        var plain: [UInt8] = []
        connection.receive(into: &plain, limit: Self.chunk)
        guard !plain.isEmpty else { return }
        hasReceived = true
        framing.append(plain)
        var writer = DatagramRunWriter(loopback.socket)
        defer { writer.flush() }
        while true {
            switch framing.next() {
            case .incomplete: return
            case .broken:
                connection.hasFailed = true
                return
            case .datagram(let datagram):
                // Only first-contact envelopes are allowed until the node has responded.
                guard isProven || datagram.starts(with: EnvelopeFormat.magic) else {
                    connection.hasFailed = true
                    return
                }
                if isProven {
                    writer.write(datagram)
                } else if allowsUnauthenticated(remote) {
                    writer.write(datagram)
                    writer.flush()
                }
            }
        }
    }

    /// Forwards datagrams from the node to the network.
    func send(at now: BootInstant) {
        loopback.socket.receiveRuns { run, _ in
            lastUse = now
            if !isProven {
                isProven = true
                framing.limit = StreamFraming.memberLimit
            }
            run.forEachDatagram { datagram in
                guard queueLimit.admits(datagram.count, after: connection.unsentCount, at: now)
                else { return }
                connection.enqueue(withLength: datagram)
            }
        }
    }

    /// Writes as much as the kernel accepts, and updates what the socket is polled for.
    func flush(with poller: borrowing ReadinessPoller, at now: BootInstant) {
        guard isConnected || proxy?.unsent.isEmpty == true else { return }
        if isConnected { connection.flush() }
        queueLimit.noteWrite(leaving: connection.unsentCount, at: now)
        connection.watch(.input, with: poller)
    }
}

/// A CONNECT request and its response. A peer sends nothing first, so no data follows the response.
struct ProxyExchange {
    private(set) var unsent: [UInt8]
    private var received: [UInt8] = []

    init(request: [UInt8]) { unsent = request }

    var failure: String {
        if case .refused(let cause) = ForwardProxy.response(received) { return cause }
        return unsent.isEmpty ? "does not respond" : "is unreachable"
    }

    mutating func advance(on socket: StreamSocket) -> ForwardProxy.Response {
        if !unsent.isEmpty, case .moved(let count) = socket.send(unsent[...]) {
            unsent.removeFirst(count)
        }
        return switch socket.receive(into: &received, limit: ForwardProxy.responseLimit) {
        case .moved, .wouldBlock: ForwardProxy.response(received)
        case .ended, .failed: .refused(failure)
        }
    }
}
