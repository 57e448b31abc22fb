import ClusterModel
import Configuration
import HTTPAPI
import LinuxIO
import MeshNode
import PortForwarding
import ProcessSupport
import Runtime

/// A mesh port that forwards to a local server on loopback.
package struct ExposedPortModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// Peers can reach the local server.
        case open
        /// Nothing is listening on the target port.
        case idle
        /// Another process has bound the port on the mesh addresses or on all addresses, and peers
        /// reach that process.
        case taken
        /// The port cannot be opened; see ``ExposedPortModel/reason``.
        case failed
    }

    /// `tcp` or `udp`.
    package var transport: String
    package var port: UInt16
    /// The target port on loopback.
    package var target: UInt16
    /// Whether a PROXY protocol header passes the client's address to the server.
    package var proxyProtocol: Bool?
    /// The address that peers use, such as `alpha.lab.internal:80`.
    package var address: String
    package var state: State
    package var reason: String?

    /// A one-line summary.
    package var words: String {
        let way = "\(transport)/\(port) forwards to loopback port \(target)"
        switch state {
        case .open: return way
        case .idle: return "\(way), but nothing is listening there"
        case .taken:
            return
                "\(transport)/\(port) is in use by another process that listens on the "
                + "mesh addresses or on all addresses, so peers reach that process"
        case .failed: return "\(transport)/\(port) is not open: \(reason ?? "")"
        }
    }
}

extension RunningNode {
    /// Returns the exposed ports, sorted by transport and number.
    func exposedPorts(_ status: NodeStatus) -> [ExposedPortModel] {
        guard let exposure = runtime.exposure else { return [] }
        let ports = exposure.ports
        let problems = exposure.problems
        let transports = Set(ports.map { "\($0.port.transport)" })
        let programs = Dictionary(
            uniqueKeysWithValues: transports.map { ($0, ListeningPorts.present($0)) })
        return ports.map { exposed in
            let transport = "\(exposed.port.transport)"
            var model = ExposedPortModel(
                transport: transport, port: exposed.port.number, target: exposed.target,
                proxyProtocol: exposed.usesProxyProtocol ? true : nil,
                address: "\(status.hostname).\(zone):\(exposed.port.number)", state: .open)
            if let problem = problems[exposed.port] {
                model.state = problem.isAddressInUse ? .taken : .failed
                model.reason = problem.description
            } else if programs[transport]?.contains(exposed.target) != true {
                model.state = .idle
            }
            return model
        }
    }

    /// - Throws: if the node has no interface.
    func exposure() throws(APIError) -> PortExposure {
        guard let exposure = runtime.exposure else {
            throw APIError(
                .unavailable, "cannot expose ports because this node has no mesh interface",
                fix: "remove \"interface: none\" from its configuration, then "
                    + ServiceCommands.current.restartAdvice)
        }
        return exposure
    }
}

extension APIError {
    /// Creates the API error for a failure to expose or remove a port.
    init(_ problem: PortExposureError, _ port: ServicePort) {
        self =
            switch problem {
            case .tooMany:
                APIError(
                    .invalid, "the limit of \(PortExposure.limit) exposed ports is reached",
                    fix: "remove one with `edgevpn-swift expose rm`")
            case .missing:
                APIError(
                    .notFound, "\(port.text) is not exposed",
                    fix: "run `edgevpn-swift expose list` to list the exposed ports")
            case .storage(let error): APIError(.unavailable, "\(error)", fix: error.fix)
            }
    }
}
