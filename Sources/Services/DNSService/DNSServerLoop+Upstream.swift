import DNS
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// Upstream queries over UDP and TCP. ``TLSUpstream`` handles TLS.
extension DNSServerLoop {
    /// Opens a new socket for each exchange, so that a spoofer must also guess the random source
    /// port (RFC 5452 section 9.2).
    func open(
        _ exchange: UInt64, _ upstream: SocketAddress, _ transport: DNSTransport, _ bytes: [UInt8]
    ) {
        do throws(SystemCallError) {
            switch transport {
            case .udp:
                let socket = try DatagramSocket(connectingTo: upstream)
                exchanges[exchange] = try loop.watch(
                    socket.descriptor,
                    .upstreamDatagrams(socket, exchange: exchange, upstream: upstream))
                socket.send(bytes, to: nil)
            case .tcp:
                let connection = try connect(to: upstream, tls: nil)
                connection.enqueue(bytes)
                try watch(
                    connection, .upstreamStream(connection, exchange: exchange, upstream: upstream))
                exchanges[exchange] = connection.stream.token
            case .tls: try openTLS(exchange, upstream, bytes)
            }
        } catch {
            fail(exchange)
        }
    }

    func connect(
        to upstream: SocketAddress, tls: TLSSession?
    ) throws(SystemCallError) -> DNSConnection {
        let socket = try StreamSocket(connectingTo: upstream)
        return DNSConnection(BufferedStream(socket, tls: tls, isConnecting: true), peer: upstream)
    }

    func receiveReplies(
        _ socket: DatagramSocket, _ exchange: UInt64, _ upstream: SocketAddress
    ) {
        for _ in 0..<DNSServerLoop.burst {
            // A reply that ends the exchange closes the socket.
            guard exchanges[exchange] != nil else { return }
            switch socket.receive() {
            case .datagram(let datagram):
                resolve(at: SystemClock.boot()) {
                    $0.receive(reply: datagram.bytes, exchange: exchange, from: upstream, &$1)
                }
                carryOut()
            case .failed: return fail(exchange)
            case .nothing: return
            }
        }
    }

    func handleUpstreamEvent(
        _ connection: DNSConnection, _ event: ReadinessPoller.Event, _ exchange: UInt64,
        _ upstream: SocketAddress
    ) {
        if event.canWrite { connection.flush(with: loop.poller) }
        if event.canRead || event.hasFailed { connection.fill() }
        while exchanges[exchange] != nil, let reply = connection.nextMessage() {
            resolve(at: SystemClock.boot()) {
                $0.receive(reply: reply, exchange: exchange, from: upstream, &$1)
            }
            carryOut()
        }
        if exchanges[exchange] != nil, !connection.isOpen { fail(exchange) }
    }

    func fail(_ exchange: UInt64) {
        resolve(at: SystemClock.boot()) { $0.exchangeFailed(exchange, &$1) }
    }
}
