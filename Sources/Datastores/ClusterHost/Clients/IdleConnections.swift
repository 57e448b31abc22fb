import Cryptography
import LinuxIO
import MeshBase
import NetAddress
import Synchronization

/// Keeps connections between probes, because a TLS handshake costs several times the traffic and CPU
/// time of a request.
enum IdleConnections {
    struct Key: Equatable, Sendable {
        private let address: SocketAddress
        private let name: String?
        private let applicationProtocol: String
        /// Renewed certificates get a new connection.
        private let certificates: Bytes32

        /// Returns `nil` unless both sides have certificates. Other requests are rare.
        init?(_ server: HTTPSServer, applicationProtocol: String) {
            guard let authority = server.credentials.authority,
                let identity = server.credentials.identity
            else { return nil }
            (address, name) = (server.address, server.name)
            self.applicationProtocol = applicationProtocol
            certificates = sha256(Array((authority + identity.certificate).utf8))
        }
    }

    /// A connection has one user at a time.
    private struct Entry: @unchecked Sendable {
        let key: Key
        let connection: TLSConnection
    }

    private static let countLimit: Int = 8
    /// Only a handshake notices that a certificate has expired.
    private static let ageLimit: Duration = .seconds(600)
    private static let entries: Mutex<[Entry]> = Mutex([])

    static func take(_ key: Key) -> TLSConnection? {
        let now = SystemClock.boot()
        let entry: Entry? = entries.withLock { entries in
            entries.removeAll { now - $0.connection.openedAt >= ageLimit }
            return entries.lastIndex { $0.key == key }.map { entries.remove(at: $0) }
        }
        return entry?.connection
    }

    static func keep(_ connection: TLSConnection, for key: Key) {
        let entry = Entry(key: key, connection: connection)
        entries.withLock { $0 = $0.suffix(countLimit - 1) + [entry] }
    }
}
