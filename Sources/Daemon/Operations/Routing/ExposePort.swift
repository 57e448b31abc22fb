import ClusterModel
import Configuration
import HTTPAPI
import PortForwarding
import Runtime

/// Exposes a loopback port to the mesh until it is removed.
package struct ExposePort: NodeOperation, Codable {
    package static let route: Route = "POST /v1/ports"

    /// `tcp` or `udp`.
    let transport: String
    /// The port that peers connect to.
    let port: UInt16
    /// The local server's port; defaults to `port`.
    let target: UInt16?
    /// Whether each connection starts with a PROXY protocol header.
    let proxyProtocol: Bool?

    package init(_ port: ExposedPort) {
        transport = "\(port.port.transport)"
        self.port = port.port.number
        target = port.target
        proxyProtocol = port.usesProxyProtocol ? true : nil
    }

    package func perform(on node: RunningNode) async throws(APIError) -> ExposedPortModel {
        let target = target ?? port
        guard let transport = ServicePort.Transport(name: transport), port > 0, target > 0 else {
            throw APIError(
                .invalid, "invalid transport or port",
                fix: "use tcp or udp, and ports from 1 to 65535")
        }
        let port = ServicePort(transport: transport, number: port)
        var exposed = ExposedPort(port, target: target)
        exposed.usesProxyProtocol = proxyProtocol ?? false
        guard transport == .tcp || !exposed.usesProxyProtocol else {
            throw APIError(
                .invalid, "the PROXY protocol requires TCP, but \(port.text) is UDP",
                fix: "expose the port without the PROXY protocol")
        }
        let exposure = try node.exposure()
        do throws(PortExposureError) {
            try await exposure.expose(exposed)
        } catch {
            throw APIError(error, port)
        }
        let present = node.exposedPorts(await node.runtime.status())
        let model = present.first { $0.transport == "\(transport)" && $0.port == port.number }
        guard let model else { throw APIError(.missing, port) }
        return model
    }
}
