import ClusterControl
import ClusterHost
import ClusterModel
import LinuxIO
import MeshBase
import MeshNode
import Runtime

/// What this node has observed about backups since it started.
actor BackupObservations {
    private(set) var clock: BackupClock = BackupClock()
    private(set) var watch: BackupWatch = BackupWatch()
    private var isRetryRequested: Bool = false

    func requestRetry() { isRetryRequested = true }

    func takeRetryRequest() -> Bool { exchange(&isRetryRequested, with: false) }

    func observe(offer: BackupID) { clock.observe(offer, at: SystemClock.now()) }

    func observe(_ reports: [NodeID: BackupReport], online: Set<NodeID>, series: String?) {
        watch.observe(reports, online: online, series: series, at: SystemClock.boot())
    }
}

/// Follows the reports of the machines that keep backups. On the founder of a rebuilt cluster, it
/// also publishes the time of the backup.
package struct BackupMonitor: Service {
    private let node: RunningNode

    private static let interval: Duration = .seconds(10)

    package init(_ node: RunningNode) {
        self.node = node
    }

    package func run() async {
        var examinedSeries: String?
        while (try? await Task.sleep(for: Self.interval)) != nil {
            let (series, isServer) = await node.runtime.read {
                ($0.backups.series, $0.cluster.coordinator.view.role == .server)
            }
            if isServer || node.runtime.options.keptBackups > 0 {
                await node.observeKeepers()
                if let proof = await node.runtime.read({ $0.separateKeyProof }) {
                    await node.runtime.publish(OwnerKeyProof.key, proof.encoded)
                }
            }
            if isServer, series != examinedSeries, await publishOrigin() { examinedSeries = series }
        }
    }

    /// Returns `false` if the datastore is not yet a server of the certified cluster.
    private func publishOrigin() async -> Bool {
        guard let host = node.maintenance?.host, let cluster = await node.readyCluster() else {
            return false
        }
        let found = await host.rebuildOrigin()
        if let origin = found.origin {
            await node.runtime.publish(RebuildOrigin.key, origin.encoded)
        }
        return found.cluster == cluster || !node.runtime.options.clusterKind.isRestorable
    }
}

extension RunningNode {
    func readyCluster() async -> ClusterIdentity? {
        await runtime.read { node in
            node.cluster.bootstrapping.readyCAHash.map {
                ClusterIdentity(generation: node.cluster.bootstrapping.generation, caHash: $0)
            }
        }
    }

    func observeKeepers() async {
        var reports: [NodeID: BackupReport] = [:]
        for entry in await runtime.clusterFacts(BackupReport.key) {
            reports[entry.owner] = try? BackupReport(decoding: entry.value)
        }
        var online: Set<NodeID> = []
        if reports.values.contains(where: { $0.state != .off && $0.state != .working }) {
            let status = await runtime.status()
            online = Set(status.peers.filter { $0.state == .alive }.map(\.id) + [status.id])
        }
        let series = await runtime.read { $0.backups.series }
        await backupObservations.observe(reports, online: online, series: series)
    }

    /// The renamed data on this machine that is newer than the backup from which the cluster was
    /// rebuilt.
    func dataNewerThanBackup() async -> [String] {
        let cluster = await readyCluster()
        let origins = await runtime.clusterFacts(RebuildOrigin.key).compactMap {
            try? RebuildOrigin(decoding: $0.value)
        }
        guard let origin = origins.first(where: { $0.cluster == cluster }) else { return [] }
        return await maintenance?.host.data(newerThan: origin) ?? []
    }
}
