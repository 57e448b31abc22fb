import DNS
import MeshBase

/// Decides between the cluster's names and those that members choose. Any member can choose a
/// hostname, add a guest or report itself as an agent, so only a server's hostname wins.
extension Records {
    func serversWithPrecedence(_ mesh: RecordInputs) -> [NodeID] {
        mesh.services.published.isEmpty ? [] : mesh.cluster.servers
    }

    func reservedNames(_ services: Services, besides taken: Set<String>) -> ReservedNames {
        let zone = names.zone
        var reserved = services.reservedNames(in: zone, besides: taken)
        if !services.published.isEmpty || !zoneContent.controlPlane.isEmpty,
            let api = DNSName(Cluster.controlPlaneName)?.appending(zone)
        {
            reserved.reserve(api, in: zone, for: "the control plane")
        }
        return reserved
    }
}
