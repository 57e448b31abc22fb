import DNS
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// A TCP connection that carries DNS messages with a two-byte length prefix (RFC 1035 section
/// 4.2.2). Queries can be pipelined, and replies can be sent in any order (RFC 7766).
final class DNSConnection {
    let stream: BufferedStream
    let peer: SocketAddress
    var lastActivity: BootInstant
    /// Queries without a reply yet.
    var outstanding = 0
    private var input = MessageStream()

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

    init(_ stream: BufferedStream, peer: SocketAddress) {
        self.stream = stream
        self.peer = peer
        lastActivity = SystemClock.boot()
    }

    var idleDeadline: BootInstant { lastActivity + DNSConnection.idleLimit }

    /// Whether further messages can arrive.
    var isOpen: Bool { !stream.hasEnded && !stream.hasFailed }

    /// Whether the connection can be closed.
    var isFinished: Bool {
        stream.hasFailed || stream.hasEnded && outstanding <= 0 && stream.unsentCount == 0
    }

    /// Reads the available data, up to the input limit.
    func fill() {
        guard stream.unsentCount < DNSConnection.outputLimit else { return }
        while input.unreadCount < DNSConnection.inputLimit,
            input.fill({ stream.receive(into: &$0, limit: DNSConnection.chunk) })
        {}
    }

    /// The next complete message, without its length.
    func nextMessage() -> [UInt8]? { input.next() }

    func enqueue(_ message: [UInt8]) {
        if stream.unsentCount < DNSConnection.backlogLimit {
            message.withUnsafeBufferPointer(stream.enqueue(withLength:))
        } else {
            stream.hasFailed = true
        }
    }

    /// Writes as much as the kernel accepts, and updates what the socket is polled for.
    func flush(with poller: borrowing ReadinessPoller) {
        stream.flush()
        guard !isFinished else { return }
        let canRead = !stream.hasEnded && stream.unsentCount < DNSConnection.outputLimit
        stream.watch(canRead ? .input : [], with: poller)
    }
}
