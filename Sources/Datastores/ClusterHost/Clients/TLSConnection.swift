import Cryptography
import Glibc
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// The PEM texts with which a client verifies a server and identifies itself.
struct TLSCredentials {
    /// `nil` accepts any server. Send no secret in that case.
    var authority: String?
    var identity: (certificate: String, key: String)?

    fileprivate func context(_ applicationProtocol: String) throws(HostFailure) -> TLSClientContext
    {
        var key = identity.flatMap { PEM.decode($0.key, label: "PRIVATE KEY").first } ?? []
        defer { zeroize(&key) }
        let context = TLSClientContext(
            authorities: authority.map { PEM.decode($0, label: "CERTIFICATE") },
            identity: identity.map { (PEM.decode($0.certificate, label: "CERTIFICATE"), key) },
            applicationProtocol: applicationProtocol)
        guard let context else {
            throw HostFailure(
                "the CA certificate, the client certificate or its key is not valid",
                fault: .credentials)
        }
        return context
    }
}

/// The paths of ``TLSCredentials``. They are read for each request, because datastores renew them.
package struct TLSFiles: Sendable {
    let authority: String
    let certificate: String
    let key: String

    package init(authority: String, certificate: String, key: String) {
        self.authority = authority
        self.certificate = certificate
        self.key = key
    }

    /// - Parameter pair: the name of the certificate and the key, without `.crt` and `.key`.
    init(in directory: String, authority: String, pair: String) {
        self.init(
            authority: "\(directory)/\(authority)", certificate: "\(directory)/\(pair).crt",
            key: "\(directory)/\(pair).key")
    }

    func load() throws(HostFailure) -> TLSCredentials {
        TLSCredentials(
            authority: try readText(authority),
            identity: (try readText(certificate), try readText(key)))
    }
}

/// A blocking client connection. Every wait ends at the deadline or on an interrupt.
final class TLSConnection {
    private let address: SocketAddress
    private let socket: StreamSocket
    private let session: TLSSession
    private var deadline: BootInstant
    private var interrupt: Int32
    private var output: [UInt8] = []
    let openedAt: BootInstant = SystemClock.boot()
    /// Whether the last request has completed, and the server accepts another.
    var isReusable: Bool = false
    private var grpc: GRPCSession?
    /// Whether a wait has ended without data, as opposed to the server closing the connection.
    private(set) var hasStalled: Bool = false

    /// Allows for one lost SYN, and leaves the caller time to try another server.
    private static let connectLimit: Duration = .seconds(3)

    /// - Parameter interrupt: a descriptor that ends any wait when it becomes readable, or -1.
    init(
        _ server: HTTPSServer, applicationProtocol: String, deadline: BootInstant, interrupt: Int32
    )
        throws(HostFailure)
    {
        let name = server.name ?? "\(server.address.ip)"
        let context = try server.credentials.context(applicationProtocol)
        guard let session = TLSSession(context, name: name, isAddress: IPAddress(name) != nil)
        else { throw HostFailure("cannot start a TLS session for \(name)") }
        do {
            socket = try StreamSocket(connectingTo: server.address)
        } catch {
            throw HostFailure("\(server.address): \(errnoText(error.code))")
        }
        self.session = session
        self.interrupt = interrupt
        address = server.address
        self.deadline = deadline
        try wait(for: POLLOUT, until: min(deadline, SystemClock.boot() + Self.connectLimit))
        let code = socket.pendingError
        guard code == 0 else { throw failure(errnoText(code)) }
    }

    /// Prepares for another request. An unreachable server fails it as soon as it would fail to connect.
    func resume(deadline: BootInstant, interrupt: Int32) {
        (self.deadline, self.interrupt, isReusable) = (deadline, interrupt, false)
        socket.setAcknowledgmentLimit(Self.connectLimit)
    }

    /// The HTTP/2 state, which lasts as long as the connection.
    func grpcSession() throws(HostFailure) -> GRPCSession {
        if let grpc { return grpc }
        let session = try GRPCSession()
        grpc = session
        return session
    }

    /// Queues bytes, which ``receive()`` sends once the server is verified.
    func send(_ bytes: [UInt8]) { session.send(bytes) }

    /// Returns at least one byte.
    ///
    /// - Throws: also at the end of the stream, because every response marks its own end.
    func receive() throws(HostFailure) -> [UInt8] {
        var plain: [UInt8] = []
        while plain.isEmpty {
            if let reason = session.failure { throw failure("TLS failed: \(reason)") }
            output += session.takeOutput()
            // If sending fails, the server's alert or the next read has the cause.
            if !output.isEmpty, case .moved(let count) = socket.send(output[...]) {
                output.removeFirst(count)
            }
            try wait(for: output.isEmpty ? POLLIN : POLLIN | POLLOUT, until: deadline)
            var records: [UInt8] = []
            switch socket.receive(into: &records, limit: 1 << 16) {
            case .moved: session.receive(records, into: &plain)
            case .wouldBlock: break
            case .ended: throw failure("the server closed the connection")
            case .failed(let code):
                hasStalled = code == ETIMEDOUT
                throw failure(errnoText(code))
            }
        }
        return plain
    }

    func failure(_ reason: String) -> HostFailure { HostFailure("\(address): \(reason)") }

    private func wait(for events: Int32, until end: BootInstant) throws(HostFailure) {
        var descriptors = [
            pollfd(fd: socket.descriptor, events: Int16(events), revents: 0),
            pollfd(fd: interrupt, events: Int16(POLLIN), revents: 0),
        ]
        while case let now = SystemClock.boot(), now < end {
            let milliseconds = Int32(clamping: Int(((end - now) / .milliseconds(1)).rounded(.up)))
            guard poll(&descriptors, 2, milliseconds) > 0 else { continue }
            hasStalled = descriptors[1].revents != 0
            guard !hasStalled else { throw HostFailure("interrupted") }
            return
        }
        hasStalled = true
        throw failure("timed out")
    }
}
