import AccessPolicy
import ClusterModel
import MeshBase
import NetAddress

extension MeshService {
    /// Its name in a rule. An Ingress has none.
    package var policyName: String? {
        switch kind {
        case .balanced, .external: "\(AccessSelector.servicePrefix)\(namespace)/\(name)"
        case .clusterIPs: AccessSelector.clusterIPs
        case .ingress: nil
        }
    }

    /// Returns the ports whose NodePorts are closed outside the mesh.
    ///
    /// - Parameter byDefault: whether that applies to Services without source ranges too.
    package func closedNodePorts(byDefault: Bool) -> [Port] {
        guard kind == .balanced, !exposure.contains(.otherBalancer),
            byDefault || exposure.contains(.restrictedSources)
        else { return [] }
        return ports.filter { $0.nodePort != 0 }
    }
}

extension Services {
    /// - Parameter isInCluster: whether this machine runs kube-proxy. It then serves every Service,
    ///   because clients keep their open connections on a machine that is no longer ready.
    func directory(of node: NodeID, isInCluster: Bool) -> [AccessDirectory.Service] {
        usable.compactMap { service -> AccessDirectory.Service? in
            guard service.kind != .external, let name = service.policyName,
                let prefix = service.prefixes.first
            else { return nil }
            return AccessDirectory.Service(
                name: name,
                prefix: service.kind == .clusterIPs ? prefix : IPPrefix(host: prefix.address),
                ports: service.ports.map { port -> AccessService in
                    let number = port.number
                    return port.isUDP ? .udp(number...number) : .tcp(number...number)
                }, isLocal: isInCluster || service.machines.contains(node.bytes.prefix64))
        }
    }
}

extension Node {
    /// The ports whose NodePorts a cluster machine closes outside the mesh.
    package var portsWithClosedNodePorts: [MeshService.Port] {
        let closesAll = access.evaluator != nil || cluster.coordinator.closesPortsByDefault
        // A member that takes a Service's address makes it unusable, which must not open its ports.
        return services.published.flatMap { $0.closedNodePorts(byDefault: closesAll) }
    }
}
