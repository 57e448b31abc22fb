/// A CNI plugin that assigns and routes the pods' addresses itself, and may ignore `podCIDR`.
package struct PodPlugin: Hashable, Sendable {
    package enum Name: String, Hashable, Sendable {
        case calico = "Calico"
        case cilium = "Cilium"
    }

    package let name: Name
    /// The interface that encapsulates pod traffic; `nil` if the plugin only routes it.
    package let tunnel: String?
    /// Whether the tunnel is known to run outside the mesh.
    package let bypassesMesh: Bool

    package init(_ name: Name, tunnel: String?, bypassesMesh: Bool = false) {
        self.name = name
        self.tunnel = tunnel
        self.bypassesMesh = bypassesMesh
    }
}

extension Node {
    package var podPlugin: PodPlugin? { routes.pods.local.plugin }
}
