import ClusterPlan

extension DatastoreHost {
    /// Sets the zone label of this machine's Node. After a failure, the next probe tries again.
    func labelZone(_ site: String?, among nodes: [DatastoreNode], _ record: HostRecord) {
        guard let site, let node = nodes.first(where: { driver.isOwn($0, record) }),
            node.zone?.needsUpdate(to: site) == true
        else { return }
        let metadata: JSONValue = [
            "labels": [ZoneLabel.key: .string(site)],
            "annotations": [ZoneLabel.annotation: .string(site)],
        ]
        do throws(HostFailure) {
            try driver.kubernetes(record.role)?.patch(
                .nodes, node.objectName, ["metadata": metadata])
            hasZoneLabelFailed = false
        } catch {
            if !hasZoneLabelFailed { log("cannot set the label \(ZoneLabel.key): \(error)") }
            hasZoneLabelFailed = true
        }
    }
}
