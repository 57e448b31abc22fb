import ClusterPlan
import MeshBase
import NetAddress

/// A virtual IPv4 address for the Kubernetes API that every node routes to a healthy server.
///
/// It is the highest host address in the mesh's address range, and no machine claims it. A ready
/// server assigns it to its own interface. Every other node routes it to one ready server. That
/// route allows packets both to and from the address, so it needs no ARP or election, and nodes
/// need not agree. If the server fails, the route moves to another one and clients reconnect.
extension Cluster {
    /// The DNS name of the control plane. No machine can have it.
    package static let controlPlaneName: String = "api"

    /// Returns `nil` if the address range has no room for the address.
    package static func serviceAddress(in plan: IPPrefix) -> IPAddress? {
        guard case .v4(let network) = plan.address, (8...28).contains(plan.length) else {
            return nil
        }
        return .v4(network | (UInt32.max >> UInt32(plan.length)) &- 1)
    }

    /// Set if the cluster runs Kubernetes, whose API certificates include this address.
    func serviceAddress(in plan: IPPrefix) -> IPAddress? {
        kind.isKubernetes ? Self.serviceAddress(in: plan) : nil
    }

    /// The address that this node routes. A machine without `--cluster`, such as an operator's
    /// laptop, routes it too, unless it is assigned to a machine.
    package func routedServiceAddress(_ machines: MachineDirectory) -> IPAddress? {
        guard kind == .none else { return serviceAddress(in: machines.ipv4Range) }
        return Self.serviceAddress(in: machines.ipv4Range).flatMap { address in
            machines.members.values.contains { $0.ipv4 == address } ? nil : address
        }
    }

    /// The address as a prefix if this node routes it to `server`, and otherwise nothing.
    package func servicePrefixes(of server: NodeID, _ machines: MachineDirectory) -> [IPPrefix] {
        guard server == serviceServer, let address = routedServiceAddress(machines) else {
            return []
        }
        return [IPPrefix(host: address)]
    }

    /// Reselects the server after the servers or their health changed.
    mutating func chooseServiceServer(in plan: IPPrefix) {
        guard kind == .none || serviceAddress(in: plan) != nil else { return }
        let servers = coordinator.readyServers
        // `kubeadm init` connects to this address before any server is ready.
        let isBootstrapping = summary?.phase == .starting && summary?.isOwner == true
        serviceServer =
            if servers.contains(node) || isBootstrapping {
                node
            } else if let serviceServer, servers.contains(serviceServer) {
                serviceServer
            } else if servers.isEmpty {
                nil
            } else {
                // Spread nodes over the servers by node ID.
                servers[Int(node.bytes.prefix64 % UInt64(servers.count))]
            }
    }
}
