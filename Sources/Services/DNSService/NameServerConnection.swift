import DNS
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// A TCP connection that carries DNS messages with a two-byte length prefix (RFC 1035 section
/// 4.2.2). Queries can be pipelined, and replies can be sent in any order (RFC 7766).
final class DNSConnection {
    let socket: StreamSocket
    let peer: SocketAddress
    var token: UInt64 = 0
    var lastActivity: BootInstant
    /// Queries without a reply yet.
    var outstanding = 0
    var watched: ReadinessPoller.Interest = .input
    /// The TLS session, for DNS over TLS upstreams.
    private let tls: TLSSession?
    private var input = MessageStream()
    private var output: [UInt8] = []
    private(set) var hasEnded = false
    private(set) var hasFailed = false

    /// The timeout without a complete query. RFC 7766 section 6.2.3 leaves it to the server.
    private static let idleLimit: Duration = .seconds(10)
    /// One message of the largest size and the start of the next.
    private static let inputLimit = 2 + 65_535 + 4096
    /// Reading pauses when this many bytes of replies are unsent.
    private static let outputLimit = 256 << 10
    /// The connection is closed when this many bytes of replies to earlier queries are unsent.
    private static let backlogLimit = 1 << 20
    /// Bytes read from the socket at a time.
    private static let chunk = 4096

    init(
        _ socket: StreamSocket, peer: SocketAddress, tls: TLSSession? = nil,
        at now: BootInstant
    ) {
        self.tls = tls
        self.socket = socket
        self.peer = peer
        lastActivity = now
    }

    var idleDeadline: BootInstant { lastActivity + DNSConnection.idleLimit }

    /// Whether the connection can be closed.
    var isFinished: Bool {
        hasFailed || hasEnded && outstanding <= 0 && output.isEmpty
    }

    var interest: ReadinessPoller.Interest {
        takeSealed()
        var result: ReadinessPoller.Interest = []
        if !hasEnded, output.count < DNSConnection.outputLimit { result.insert(.input) }
        if !output.isEmpty { result.insert(.output) }
        return result
    }

    /// Reads the available data, up to the input limit.
    func fill() {
        guard output.count < DNSConnection.outputLimit else { return }
        while input.unreadCount < DNSConnection.inputLimit {
            switch receiveSome() {
            case .moved(let count) where count == DNSConnection.chunk: continue
            case .moved, .wouldBlock: return
            case .ended:
                hasEnded = true
                return
            case .failed:
                hasFailed = true
                return
            }
        }
    }

    private func receiveSome() -> StreamSocket.Outcome {
        guard let tls else {
            return input.fill { socket.receive(into: &$0, limit: DNSConnection.chunk) }
        }
        var sealed: [UInt8] = []
        let outcome = socket.receive(into: &sealed, limit: DNSConnection.chunk)
        input.fill { tls.receive(sealed, into: &$0) }
        if tls.failure != nil { hasFailed = true }
        if tls.hasEnded { hasEnded = true }
        return outcome
    }

    /// The next complete message, without its length.
    func nextMessage() -> [UInt8]? { input.next() }

    func enqueue(_ message: [UInt8]) {
        guard output.count < DNSConnection.backlogLimit else {
            hasFailed = true
            return
        }
        if let tls {
            let length = [UInt8(truncatingIfNeeded: message.count >> 8)]
            return tls.send(length + [UInt8(truncatingIfNeeded: message.count)] + message)
        }
        output.append(UInt8(truncatingIfNeeded: message.count >> 8))
        output.append(UInt8(truncatingIfNeeded: message.count))
        output.append(contentsOf: message)
    }

    private func takeSealed() {
        if let tls { output += tls.takeOutput() }
    }

    /// Writes as much as the kernel accepts.
    func flush() {
        takeSealed()
        while !output.isEmpty, !hasFailed {
            switch socket.send(output[...]) {
            case .moved(let count): output.removeFirst(count)
            case .wouldBlock: return
            case .ended, .failed: hasFailed = true
            }
        }
    }
}
