import HTTPAPI

/// Lists the ports at which members reach programs on this machine's loopback.
package struct ListExposedPorts: NodeOperation {
    package static let route: Route = "GET /v1/ports"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [ExposedPortModel] {
        node.exposedPorts(await node.runtime.status())
    }
}
