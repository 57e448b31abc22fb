import HTTPAPI

/// Lists the loopback ports that are exposed to the mesh.
package struct ListExposedPorts: NodeOperation {
    package static let route: Route = "GET /v1/ports"

    package init(_ arguments: Arguments = Arguments()) {}

    package func perform(on node: RunningNode) async -> [ExposedPortModel] {
        node.exposedPorts(await node.runtime.status())
    }
}
