import ClusterPlan
import MeshBase
import NetAddress

/// One IPv4 address for the Kubernetes API that leads to a healthy server from everywhere.
///
/// It is the highest host address of the mesh's plan, and no machine claims it. A ready server has it
/// on its own device. On every other machine the forwarding table gives it to one ready server: that
/// route admits packets to the address out and from it in, so it needs neither ARP nor an election,
/// and machines need not agree. When that server fails, the next one gets the route; connections
/// start anew.
extension Node {
    /// `nil` for a plan without room for it.
    package static func serviceAddress(in plan: IPPrefix) -> IPAddress? {
        guard case .v4(let network) = plan.address, (8...28).contains(plan.length) else {
            return nil
        }
        return .v4(network | (UInt32.max >> UInt32(plan.length)) &- 1)
    }

    /// Present where Kubernetes is: the API's certificates name it.
    ///
    /// A machine without `--cluster`, such as an operator's laptop, routes it too, unless a machine was
    /// given that address.
    package var serviceAddress: IPAddress? {
        guard cluster.kind == .none else { return cluster.serviceAddress(in: ipv4Plan) }
        return Node.serviceAddress(in: ipv4Plan).flatMap { address in
            members.values.contains { $0.ipv4 == address } ? nil : address
        }
    }

    /// Present while this machine itself answers at it.
    package var servedAddress: IPAddress? {
        cluster.serviceServer == id ? serviceAddress : nil
    }
}

extension Cluster {
    func serviceAddress(in plan: IPPrefix) -> IPAddress? {
        kind.isKubernetes ? Node.serviceAddress(in: plan) : nil
    }

    /// Chooses the server anew when the servers or their health changed.
    mutating func chooseServiceServer(in plan: IPPrefix, _ context: inout StepContext) {
        guard kind == .none || serviceAddress(in: plan) != nil else { return }
        let servers = coordinator.readyServers
        // `kubeadm init` connects to this address before any server is ready.
        let isBootstrapping = summary?.phase == .starting && summary?.isOwner == true
        let chosen: NodeID? =
            if servers.contains(node) || isBootstrapping {
                node
            } else if let serviceServer, servers.contains(serviceServer) {
                serviceServer
            } else if servers.isEmpty {
                nil
            } else {
                // Machines spread over the servers by their ids.
                servers[Int(node.bytes.prefix64 % UInt64(servers.count))]
            }
        guard chosen != serviceServer else { return }
        serviceServer = chosen
        context.act(.forwardingChanged)
    }
}
