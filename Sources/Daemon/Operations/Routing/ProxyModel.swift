import Configuration
import PortForwarding
import Runtime

/// The proxy and port forwards of a node without an interface.
package struct ProxyModel: Codable, Hashable, Sendable {
    /// The listen address of the SOCKS5 and HTTP proxy, as `address:port`.
    package var address: String?
    /// Whether the proxy requires a username and password.
    package var hasLogin: Bool
    package var forwards: [ForwardModel]
    /// Loopback TCP ports that peers can reach at the machine's mesh addresses.
    package var servedPorts: [Int]
    /// The number of established and pending connections.
    package var connections: Int

    init(_ proxy: MeshProxy) {
        let options = proxy.options
        address = proxy.address.map { "\($0)" }
        hasLogin = options.loginFile != nil
        forwards = options.forwards.map {
            ForwardModel(listen: "\($0.listen)", target: "\($0.target)", host: $0.target.host)
        }
        servedPorts = options.servedPorts.map(Int.init)
        connections = proxy.connectionCount
    }

    /// One summary line for each part.
    package var words: [String] {
        let login = hasLogin ? ", with a password" : ""
        let ports = servedPorts.map(String.init).joined(separator: ", ")
        return (address.map { ["SOCKS5 and HTTP CONNECT at \($0)\(login)"] } ?? [])
            + forwards.map { "\($0.listen) forwards to \($0.target)" }
            + (ports.isEmpty ? [] : ["peers can connect to port \(ports) on 127.0.0.1 or ::1"])
    }
}

/// A local port that forwards to a peer's port.
package struct ForwardModel: Codable, Hashable, Sendable {
    /// As `address:port`.
    package var listen: String
    /// As `host:port`.
    package var target: String
    /// The peer's hostname or address, without the port.
    package var host: String
}
