import ClusterModel
import JSONCoding
import LinuxIO
import MeshBase

/// Keeps the labels and volumes of Kubernetes' Nodes in order. Each probe calls it.
final class NodeKeeper {
    private let driver: any DatastoreDriver
    private let settings: ClusterExecutor.Settings
    /// The IDs of the Nodes for which no saved labels are waiting.
    private var nodesWithMetadata: Set<UInt64> = []
    private var volumes: (list: [LocalVolume], until: BootInstant)?

    private static let volumeInterval: Duration = .seconds(30)
    private static let listedVolumeLimit: Int = 5

    init(driver: any DatastoreDriver, settings: ClusterExecutor.Settings) {
        self.driver = driver
        self.settings = settings
    }

    /// Gives new Nodes what their predecessors of the same name had.
    func restoreMetadata(among nodes: [DatastoreNode], _ record: HostRecord) throws(HostFailure) {
        let present = Set(nodes.filter(\.isRegistered).map(\.id))
        guard record.role == .server, !present.isSubset(of: nodesWithMetadata),
            let api = driver.kubernetes(.server)
        else { return }
        for name in try api.restoreMetadata(of: nodes.map(\.objectName)) {
            settings.inform("gave the Node \(name) its previous labels, taints and annotations")
        }
        nodesWithMetadata = present
    }

    /// Labels this machine's Node with its site.
    func labelSite(_ site: String?, isExplicit: Bool, of own: DatastoreNode?, _ record: HostRecord)
        throws(HostFailure)
    {
        guard let site, let node = own,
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

    /// - Throws: if a local volume is tied to a Node that does not exist.
    func checkVolumes(among nodes: [DatastoreNode], _ record: HostRecord) throws(HostFailure) {
        guard record.role == .server, let api = driver.kubernetes(.server) else { return }
        let now = SystemClock.boot()
        if volumes?.until ?? now <= now {
            // The health check reports an API that fails.
            volumes = ((try? api.localVolumes()) ?? volumes?.list ?? [], now + Self.volumeInterval)
        }
        let names = Set(nodes.filter(\.isRegistered).map(\.objectName))
        let lost = (volumes?.list ?? []).filter { !names.contains($0.node) }
        guard !lost.isEmpty else { return }
        let listed = lost.prefix(Self.listedVolumeLimit).map { "\($0.claim) needs \($0.node)" }
        let rest = lost.count > listed.count ? " and \(lost.count - listed.count) more" : ""
        throw HostFailure(printable(listed.joined(separator: ", ") + rest))
    }
}
