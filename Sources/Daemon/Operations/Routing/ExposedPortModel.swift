import ClusterPlan
import Configuration
import HTTPAPI
import LinuxIO
import MeshNode
import PortForwarding
import Runtime

/// A port at which members reach a program on this machine's loopback.
package struct ExposedPortModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// Members reach a program there.
        case open
        /// No program listens behind it now.
        case idle
        /// Another program has the port at the mesh's addresses, or at all, and members reach that one.
        case taken
        /// ``ExposedPortModel/reason`` says why members do not get there.
        case failed
    }

    /// `tcp` or `udp`.
    package var transport: String
    package var port: UInt16
    /// The port of the loopback behind it.
    package var target: UInt16
    /// Whether a line of the PROXY protocol tells the program who connects.
    package var proxyProtocol: Bool?
    /// Where members reach it: `alpha.lab.internal:80`.
    package var address: String
    package var state: State
    package var reason: String?

    /// Where it leads, in a few words.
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
    /// What members reach of this machine's loopback, by transport and number.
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
                proxyProtocol: exposed.announcesClients ? true : nil,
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

    /// - Throws: where nothing can be exposed.
    func exposure() throws(ControlFailure) -> PortExposure {
        guard let exposure = runtime.exposure else {
            throw ControlFailure(
                .unavailable, "cannot expose ports because this node has no mesh interface",
                fix: "restart the node without --interface none")
        }
        return exposure
    }
}

extension ControlFailure {
    /// Why a port is not exposed, or not removed.
    init(_ problem: PortExposureProblem, _ port: ServicePort) {
        self =
            switch problem {
            case .tooMany:
                ControlFailure(
                    .invalid, "the limit of \(PortExposure.limit) exposed ports is reached",
                    fix: "remove one with `edgevpn-swift expose rm`")
            case .missing:
                ControlFailure(
                    .notFound, "\(port.text) is not exposed",
                    fix: "run `edgevpn-swift expose list` to list the exposed ports")
            case .storage(let error): ControlFailure(.unavailable, "\(error)", fix: error.fix)
            }
    }
}
