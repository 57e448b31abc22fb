import Glibc
import LinuxIO
import NetAddress

/// Probes DNS servers with a query that every server can answer.
enum DNSServerProbe {
    /// A recursive query for the root's NS records (RFC 1035 section 4.1).
    private static let query: [UInt8] =
        [0x45, 0x56, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0] + [0] + [0, 2, 0, 1]
    /// Tolerates one lost datagram.
    private static let tries = 2
    /// Milliseconds for each try.
    private static let pollTimeout: Int32 = 1_000
    /// The number of upstreams that a resolver uses.
    private static let limit = 4

    /// - Parameter servers: each as `ADDRESS:PORT`; DNS over TLS servers are skipped.
    /// - Returns: the servers that did not respond.
    static func unresponsive(_ servers: [String]) -> [String] {
        servers.prefix(limit).filter { server in
            guard let address = SocketAddress(server), address.port != 853 else { return false }
            return !responds(address)
        }
    }

    private static func responds(_ server: SocketAddress) -> Bool {
        let own = SocketAddress(ip: server.ip.isIPv4 ? .v4(0) : .v6(0, 0), port: 0)
        guard let socket = try? DatagramSocket(boundTo: own),
            (try? socket.connect(to: server)) != nil
        else { return false }
        for _ in 0..<tries {
            socket.send(query, to: nil)
            var entry = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
            if poll(&entry, 1, pollTimeout) > 0, case .datagram = socket.receive() { return true }
        }
        return false
    }
}
