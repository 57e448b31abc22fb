import JSONCoding
import ClusterModel

extension DatastoreHost {
    /// Labels this machine's Node with its site.
    func labelSite(
        _ site: String?, isExplicit: Bool, among nodes: [DatastoreNode], _ record: HostRecord
    ) throws(HostFailure) {
        guard let site, let node = nodes.first(where: { driver.isOwn($0, record) }),
            node.zone?.changes(for: site, isExplicit: isExplicit) != nil,
            let api = driver.kubernetes(record.role),
            let found = try api.get(.nodes, node.objectName, as: KubernetesNode.self),
            let changes = ZoneLabel(found.metadata).changes(for: site, isExplicit: isExplicit)
        else { return }
        var metadata: [String: JSONValue] = [
            "labels": .object(changes.labels.mapValues(JSONValue.string)),
            "annotations": .object(
                changes.annotations.mapValues { $0.map(JSONValue.string) ?? .null }),
        ]
        // The API rejects the patch if another program has set the zone since the read.
        metadata["resourceVersion"] = found.metadata.resourceVersion.map(JSONValue.string)
        try api.patch(.nodes, node.objectName, ["metadata": .object(metadata)])
    }
}
