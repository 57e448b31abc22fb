import ClusterPlan

/// A port at which members reach a program of this machine that listens on its loopback only.
package struct ExposedPort: Hashable, Sendable {
    /// What members ask for.
    package var port: ServicePort
    /// Where the program listens.
    package var target: UInt16
    /// Whether each connection begins with a line that says who made it (version 1 of the PROXY
    /// protocol); only for TCP.
    package var announcesClients = false

    package init(_ port: ServicePort, target: UInt16) {
        self.port = port
        self.target = target
    }

    /// Reads `tcp/8080`, or `tcp/80=8080` where the two ports differ.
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
    /// Reads `tcp/8080` or `udp/53`.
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
