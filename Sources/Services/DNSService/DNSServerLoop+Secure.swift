import DNS
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// The connection to a DNS over TLS upstream. Handshakes are expensive, so queries share one
/// connection until it is idle (RFC 7858 section 3.4).
final class TLSUpstream {
    let connection: DNSConnection
    let address: SocketAddress
    let session: TLSSession
    /// The message IDs of the outstanding queries, by exchange.
    private(set) var waiting: [UInt64: UInt16] = [:]
    private var lastUse: BootInstant

    private static let idleLimit: Duration = .seconds(10)

    init(_ connection: DNSConnection, _ address: SocketAddress, _ session: TLSSession) {
        self.session = session
        self.connection = connection
        self.address = address
        lastUse = connection.lastActivity
    }

    var idleDeadline: BootInstant? {
        waiting.isEmpty ? lastUse + TLSUpstream.idleLimit : nil
    }

    func isIdle(at now: BootInstant) -> Bool { idleDeadline.map { $0 <= now } ?? false }

    func ask(_ exchange: UInt64, _ bytes: [UInt8], at now: BootInstant) {
        lastUse = now
        waiting[exchange] = UInt16(bytes[0]) << 8 | UInt16(bytes[1])
        connection.enqueue(bytes)
    }

    /// Returns `nil` if the exchange does not use this connection.
    func forget(_ exchange: UInt64) -> UInt16? { waiting.removeValue(forKey: exchange) }

    /// Returns the exchanges that `reply` may belong to. Message IDs are random and can collide.
    func exchanges(of reply: [UInt8]) -> [UInt64] {
        guard reply.count >= 2 else { return [] }
        let identifier = UInt16(reply[0]) << 8 | UInt16(reply[1])
        return waiting.filter { $0.value == identifier }.keys.sorted()
    }
}

extension DNSServerLoop {
    /// Sends a query over the upstream's shared connection, and opens it if necessary.
    func openTLS(
        _ exchange: UInt64, _ address: SocketAddress, _ bytes: [UInt8]
    ) throws(SystemCallError) {
        let upstream: TLSUpstream
        if let known = secureUpstreams[address], known.connection.isOpen {
            upstream = known
        } else {
            let name = certificateNames[address]
            guard let secureContext,
                let session = TLSSession(
                    secureContext, name: name ?? "\(address.ip)", isAddress: name == nil)
            else { return fail(exchange) }
            upstream = TLSUpstream(try connect(to: address, tls: session), address, session)
            try watch(upstream.connection, .upstreamSecure(upstream))
            secureUpstreams[address] = upstream
        }
        tlsExchanges[exchange] = upstream
        upstream.ask(exchange, bytes, at: SystemClock.boot())
        settle(upstream)
    }

    func handleUpstreamEvent(_ upstream: TLSUpstream, _ event: ReadinessPoller.Event) {
        if event.canRead || event.hasFailed { upstream.connection.fill() }
        while let reply = upstream.connection.nextMessage() {
            for exchange in upstream.exchanges(of: reply) {
                resolve(at: SystemClock.boot()) {
                    $0.receive(reply: reply, exchange: exchange, from: upstream.address, &$1)
                }
            }
            carryOut()
        }
        settle(upstream)
    }

    private func settle(_ upstream: TLSUpstream) {
        upstream.connection.flush(with: loop.poller)
        if !upstream.connection.isOpen { close(upstream) }
    }

    /// Closes the connection. Its queries are retried on another upstream or a new connection.
    func close(_ upstream: TLSUpstream) {
        guard loop.remove(upstream.connection.stream.token) else { return }
        if let failure = upstream.session.failure, !upstream.session.isOpen,
            handshakeFailures.updateValue(failure, forKey: upstream.address) != failure
        {
            warn("the TLS handshake with \(upstream.address) failed: \(failure)")
        }
        if secureUpstreams[upstream.address] === upstream {
            secureUpstreams[upstream.address] = nil
        }
        for exchange in upstream.waiting.keys.sorted() {
            tlsExchanges[exchange] = nil
            fail(exchange)
        }
    }
}
