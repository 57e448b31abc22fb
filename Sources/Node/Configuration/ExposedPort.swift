import ClusterModel

/// A mesh port that forwards to a local server that listens only on loopback.
package struct ExposedPort: Hashable, Sendable {
    /// The port that peers connect to.
    package var port: ServicePort
    /// The loopback port of the local server.
    package var target: UInt16
    /// Whether each connection starts with a PROXY protocol version 1 header. TCP only.
    package var usesProxyProtocol = false

    package init(_ port: ServicePort, target: UInt16) {
        self.port = port
        self.target = target
    }

    /// Parses `tcp/8080`, or `tcp/80=8080` if the two ports differ.
    package init?(_ text: String) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard let port = ServicePort(String(parts[0])) else { return nil }
        guard parts.count == 2 else {
            self.init(port, target: port.number)
            return
        }
        guard let target = Configuration.port(String(parts[1])) else { return nil }
        self.init(port, target: target)
    }
}

extension ServicePort {
    /// Parses `tcp/8080` or `udp/53`.
    package init?(_ text: String) {
        let parts = text.lowercased().split(separator: "/", omittingEmptySubsequences: false)
        guard parts.count == 2, let transport = Transport(name: String(parts[0])),
            let number = port(String(parts[1]))
        else { return nil }
        self.init(transport: transport, number: number)
    }

    /// `tcp/8080`.
    package var text: String { "\(transport)/\(number)" }
}

extension ServicePort.Transport {
    /// - Parameter name: `tcp` or `udp`.
    package init?(name: String) {
        guard let found = [Self.tcp, .udp].first(where: { "\($0)" == name }) else { return nil }
        self = found
    }
}
