import LinuxIO
import MeshBase
import NetAddress
import PathDiscovery
import Transport

/// A TCP connection that carries datagrams, paired with a loopback socket. The packet threads use
/// that socket's address as the remote end's virtual address.
final class BridgedStream {
    let socket: StreamSocket
    let loopback: DatagramSocket
    let remote: SocketAddress
    /// `nil` for an inbound connection.
    let outboundKind: StreamKind?
    var tokens: (socket: UInt64, loopback: UInt64) = (0, 0)
    var watched: ReadinessPoller.Interest
    private let tls: TLSSession?
    private var framing: StreamFraming
    private var output: [UInt8] = []
    private(set) var isConnected: Bool
    /// Whether the node has responded. It never responds to unauthenticated senders.
    private(set) var isProven: Bool
    private(set) var hasFailed = false
    private let openedAt: BootInstant
    /// When the oldest unanswered datagram was sent.
    private var unansweredSince: BootInstant?
    private var lastUse: BootInstant

    /// The send queue limit. Further datagrams are dropped, as a router would.
    private static let outputLimit = 256 << 10
    private static let chunk = 65_536
    /// The time allowed to connect, and for an inbound peer to authenticate.
    static let openingTimeout = Duration.seconds(5)
    /// An unresponsive path is probed at least every few seconds.
    private static let answerTimeout = Duration.seconds(6)
    /// Idle paths are probed every 25 s.
    private static let idleTimeout = Duration.seconds(120)

    init(
        _ socket: StreamSocket, loopback: DatagramSocket, remote: SocketAddress,
        outboundKind: StreamKind?, tls: TLSSession?, at now: BootInstant
    ) {
        self.socket = socket
        self.loopback = loopback
        self.remote = remote
        self.outboundKind = outboundKind
        self.tls = tls
        isConnected = outboundKind == nil
        isProven = outboundKind != nil
        framing = StreamFraming(
            limit: outboundKind == nil
                ? StreamFraming.unauthenticatedLimit : StreamFraming.memberLimit)
        watched = outboundKind == nil ? .input : [.input, .output]
        openedAt = now
        lastUse = now
    }

    var virtualAddress: SocketAddress { loopback.localAddress }

    var interest: ReadinessPoller.Interest {
        takeEncrypted()
        return output.isEmpty && isConnected ? .input : [.input, .output]
    }

    /// Whether the stream has failed, ended or timed out.
    func isOver(at now: BootInstant) -> Bool {
        if hasFailed || tls?.failure != nil || tls?.hasEnded == true { return true }
        if !isConnected || !isProven { return now - openedAt >= Self.openingTimeout }
        if let since = unansweredSince, now - since >= Self.answerTimeout { return true }
        return now - lastUse >= Self.idleTimeout
    }

    /// Completes the connection attempt when the socket becomes writable.
    func connected(at now: BootInstant) {
        guard !isConnected else { return }
        guard socket.pendingError == 0 else {
            hasFailed = true
            return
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
        var wire: [UInt8] = []
        switch socket.receive(into: &wire, limit: Self.chunk) {
        case .moved: break
        case .wouldBlock: return
        case .ended, .failed: hasFailed = true
        }
        if let tls {
            tls.receive(wire, into: &plain)
        } else {
            plain = wire
        }
        guard !plain.isEmpty else { return }
        unansweredSince = nil
        framing.append(plain)
        while !hasFailed {
            switch framing.next() {
            case .incomplete: return
            case .broken: hasFailed = true
            case .datagram(let datagram):
                // Only first-contact envelopes are allowed until the node has responded.
                guard isProven || datagram.starts(with: EnvelopeFormat.magic) else {
                    hasFailed = true
                    return
                }
                if isProven || allowsUnauthenticated(remote) { loopback.send(datagram, to: nil) }
            }
        }
    }

    /// Forwards datagrams from the node to the network.
    func send(at now: BootInstant) {
        for _ in 0..<64 {
            guard case .datagram(let datagram) = loopback.receive(limit: 9_216) else { return }
            lastUse = now
            if !isProven {
                isProven = true
                framing.limit = StreamFraming.memberLimit
            }
            if unansweredSince == nil { unansweredSince = now }
            guard output.count < Self.outputLimit else { continue }
            let frame = StreamFraming.frame(datagram.bytes)
            if let tls {
                tls.send(frame)
                takeEncrypted()
            } else {
                output += frame
            }
        }
    }

    private func takeEncrypted() {
        if let tls { output += tls.takeOutput() }
    }

    func flush() {
        guard isConnected else { return }
        takeEncrypted()
        var sent = 0
        defer { output.removeFirst(sent) }
        while sent < output.count, !hasFailed {
            switch socket.send(output[sent...]) {
            case .moved(let count): sent += count
            case .wouldBlock: return
            case .ended, .failed: hasFailed = true
            }
        }
    }
}
