import AccessPolicy
import MeshBase
import NetAddress

extension Services {
    func directory(of node: NodeID) -> [AccessDirectory.Service] {
        usable.compactMap { service in
            guard let prefix = service.prefixes.first else { return nil }
            let isLocal = service.machines.contains(node.bytes.prefix64)
            return switch service.kind {
            case .balanced:
                .init(
                    name: "svc/\(service.namespace)/\(service.name)",
                    prefix: IPPrefix(host: prefix.address), isLocal: isLocal)
            case .clusterIPs:
                .init(name: AccessSelector.clusterIPs, prefix: prefix, isLocal: isLocal)
            case .external, .ingress: nil
            }
        }
    }
}
