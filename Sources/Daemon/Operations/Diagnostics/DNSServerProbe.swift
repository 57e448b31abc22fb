import Configuration
import DNS
import Glibc
import HostNetwork
import LinuxIO
import MeshBase
import NetAddress
import Transport

/// Probes upstream DNS servers. Calls block.
enum DNSServerProbe {
    /// The number of upstreams that a resolver uses.
    private static let limit = 4

    /// - Parameters:
    ///   - servers: each as `ADDRESS:PORT`.
    ///   - configured: identifies the servers that use TLS.
    ///   - overTCP: the servers that the node queries over TCP.
    /// - Returns: the servers that did not respond, with the cause if it is known.
    static func unresponsive(
        _ servers: [String], configured: [DNSUpstream], overTCP: [SocketAddress]
    ) -> [String] {
        servers.prefix(limit).compactMap { server in
            guard let address = SocketAddress(server) else { return nil }
            if let name = configured.first(where: { $0.address == address })?.tlsName {
                return handshakeFailure(address, name: name).map { "\(server) (\($0))" }
            }
            // Without its name, a TLS server cannot be verified.
            guard address.port != 853 else { return nil }
            let reply = DNSQuery.send(
                DNSQuestion(.root, .ns), to: address, overTCP: overTCP.contains(address))
            return reply == nil ? server : nil
        }
    }

    /// Returns the servers that refuse every query: those of the node's clients, and the probes.
    ///
    /// A server that uses TLS is skipped, because a probe would send a client's question in clear.
    static func refusing(
        _ servers: [String], refusals: [SocketAddress: UpstreamRefusals],
        configured: [DNSUpstream], overTCP: [SocketAddress]
    ) -> [String] {
        servers.prefix(limit).filter { server in
            guard let address = SocketAddress(server), let refusals = refusals[address],
                !configured.contains(where: { $0.address == address && $0.tlsName != nil })
            else { return false }
            func send(_ question: DNSQuestion) -> ResponseCode? {
                DNSQuery.send(question, to: address, overTCP: overTCP.contains(address))?.code
            }
            return send(DNSQuestion(.root, .ns)) == .refused && refusals.coverAllQueries(send: send)
        }
    }

    /// - Parameter name: empty to verify the address.
    private static func handshakeFailure(_ server: SocketAddress, name: String) -> String? {
        guard let context = TLSClientContext(),
            let session = TLSSession(
                context, name: name.isEmpty ? "\(server.ip)" : name, isAddress: name.isEmpty),
            let socket = try? StreamSocket(connectingTo: server)
        else { return "cannot connect" }
        let stream = BufferedStream(socket, tls: session, isConnecting: true)
        let deadline = SystemClock.boot() + .seconds(2)
        var ignored: [UInt8] = []
        while !session.isOpen {
            guard !stream.hasFailed, !stream.hasEnded, SystemClock.boot() < deadline else {
                return session.failure.map { "TLS failed: \($0)" } ?? "cannot connect"
            }
            stream.flush()
            var entry = pollfd(fd: socket.descriptor, events: Int16(POLLIN), revents: 0)
            if poll(&entry, 1, 50) > 0 { stream.receive(into: &ignored, limit: 1 << 16) }
        }
        return nil
    }
}
