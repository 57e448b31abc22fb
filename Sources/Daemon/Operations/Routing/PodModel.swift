import MeshBase
import MeshNode

/// A pod subnet, and how this machine routes to it.
package struct PodModel: Codable, Hashable, Sendable {
    package enum State: String, Codable, Hashable, Sendable, CaseIterable {
        /// The pods are on this machine.
        case own
        /// Packets go through the tunnel without further encapsulation.
        case direct
        /// Packets are also encapsulated by ``PodModel/device``, such as flannel's VXLAN.
        case wrapped
        /// The subnet is unreachable; see ``PodModel/reason``.
        case unreached
    }

    /// Such as `10.42.1.0/24`.
    package var network: String
    /// The hostname or ID of the node that hosts the pods.
    package var machine: String
    package var state: State
    package var device: String?
    /// The CNI plugin that assigns and routes this machine's pod addresses, such as `Calico`.
    package var plugin: String?
    package var reason: String?
    /// How to fix the problem.
    package var fix: String?

    /// - Parameter names: hostnames by node ID.
    init(_ pods: PodStatus, names: [NodeID: String]) {
        network = "\(pods.network)"
        let machine = names[pods.machine] ?? pods.machine.short
        self.machine = machine
        switch pods.state {
        case .own: state = .own
        case .direct: state = .direct
        case .wrapped(let device): (state, self.device) = (.wrapped, device)
        case .managed(let found):
            (state, plugin, device) = (.own, found.name.rawValue, found.tunnel)
            guard found.bypassesMesh else { break }
            state = .unreached
            reason = "\(found.name.rawValue) sends pod traffic outside the mesh"
            fix = Self.settings(of: found.name)
        case .unwrapped(let name):
            state = .unreached
            reason = "\(name.rawValue) does not encapsulate pod traffic, which the mesh requires"
            fix = Self.settings(of: name)
        case .missing:
            state = .unreached
            reason = "this machine has no route to the pod subnet"
            fix =
                "check that Kubernetes is running here and on \(machine); the route then appears within seconds"
        case .reserved:
            state = .unreached
            reason = "the subnet overlaps the mesh's addresses or is not valid for pods"
            fix = "configure the cluster with a different `cluster-cidr`"
        case .elsewhere(let address):
            state = .unreached
            reason =
                "Kubernetes routes the subnet to \(address), which is not \(machine)'s "
                + "address"
            fix = "restart Kubernetes here and on \(machine)"
        case .unclaimed:
            state = .unreached
            reason = "\(machine) does not advertise the subnet"
            fix = "check that Kubernetes is running on \(machine) and that its Node has a podCIDR"
        }
    }

    private static func settings(of plugin: PodPlugin.Name) -> String {
        switch plugin {
        case .calico:
            "in Calico's Installation, set `encapsulation: VXLAN`, `bgp: Disabled`, "
                + "`nodeAddressAutodetectionV4: {kubernetes: NodeInternalIP}`, and `mtu` to the "
                + "mesh's MTU minus 50"
        case .cilium:
            "in Cilium's Helm values, set `routingMode: tunnel`, `autoDirectNodeRoutes: false`, "
                + "and `MTU` to the mesh's MTU"
        }
    }

    /// A one-line summary.
    package var words: String {
        if let plugin {
            return reason ?? "\(plugin) runs the pod network" + (device.map { " on \($0)" } ?? "")
        }
        return switch state {
        case .own: "\(network) on this machine"
        case .direct: "\(network) on \(machine)"
        case .wrapped: "\(network) on \(machine) through \(device ?? "another tunnel")"
        case .unreached: "\(network) on \(machine) is unreachable: \(reason ?? "")"
        }
    }
}
