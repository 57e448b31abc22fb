import ClusterModel
import Configuration
import HTTPAPI
import PortForwarding
import Runtime

/// Stops exposing a loopback port and closes its connections.
package struct RemoveExposedPort: NodeOperation {
    package static let route: Route = "DELETE /v1/ports/TRANSPORT/PORT"

    private let path: [String]

    package init(_ port: ServicePort) { path = ["\(port.transport)", "\(port.number)"] }

    package init(_ arguments: Arguments) { path = arguments.path }
    package var arguments: Arguments { Arguments(path: path) }

    package func perform(on node: RunningNode) async throws(APIError) -> EmptyAnswer {
        let text = path.joined(separator: "/")
        guard let port = ServicePort(text) else {
            throw APIError(
                .invalid, "invalid port \(text.prefix(40))",
                fix: "use TRANSPORT/PORT, such as tcp/8080")
        }
        let exposure = try node.exposure()
        do throws(PortExposureError) {
            try await exposure.remove(port)
        } catch {
            throw APIError(error, port)
        }
        return EmptyAnswer()
    }
}
