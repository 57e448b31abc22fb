import Configuration
import PortForwarding
import Runtime

/// What replaces the mesh's interface on a machine without one.
package struct ProxyModel: Codable, Hashable, Sendable {
    /// Where programs reach members by SOCKS5 and HTTP, as `address:port`.
    package var address: String?
    /// Whether they have to give a user and a password there.
    package var hasLogin: Bool
    package var forwards: [ForwardModel]
    /// TCP ports of the machine's loopback that members reach on its mesh addresses.
    package var servedPorts: [Int]
    /// That lead somewhere now, or are about to.
    package var connections: Int

    init(_ proxy: MeshProxy) {
        let choices = proxy.choices
        address = choices.address.map { "\($0)" }
        hasLogin = choices.loginFile != nil
        forwards = choices.forwards.map {
            ForwardModel(listen: "\($0.listen)", target: "\($0.target)", host: $0.target.host)
        }
        servedPorts = choices.servedPorts.map(Int.init)
        connections = proxy.connectionCount
    }

    /// A sentence for each part.
    package var words: [String] {
        let login = hasLogin ? ", with a password" : ""
        let ports = servedPorts.map(String.init).joined(separator: ", ")
        return (address.map { ["SOCKS5 and HTTP CONNECT at \($0)\(login)"] } ?? [])
            + forwards.map { "\($0.listen) forwards to \($0.target)" }
            + (ports.isEmpty ? [] : ["peers can connect to port \(ports) on 127.0.0.1 or ::1"])
    }
}

/// A port of the machine that leads to a member's.
package struct ForwardModel: Codable, Hashable, Sendable {
    /// As `address:port`.
    package var listen: String
    /// As `host:port`.
    package var target: String
    /// The member's name or address alone.
    package var host: String
}
