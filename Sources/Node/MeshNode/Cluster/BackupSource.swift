import AdminLog
import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import Ledger
import Membership
import MeshBase

/// The mesh's part of backups. See docs/development/protocols/backups.md.
package struct BackupSource {
    let node: Node

    init(_ node: Node) { self.node = node }

    /// See ``BackupID/series``; `nil` until a cluster is ready.
    package var series: String? {
        node.cluster.summary?.readyCluster.map {
            BackupID.series(of: $0, owner: node.adminLog.state.owner)
        }
    }

    /// The servers that can write a backup, starting with this machine.
    package var servers: [NodeID] {
        let ready = node.cluster.coordinator.readyServers
        return ready.filter { $0 == node.id }
            + ready.filter {
                node.members[$0]?.facts.areKnown == true
            }
    }

    /// Returns `nil` if no cluster is ready.
    package func manifest(at now: BootInstant) -> BackupManifest? {
        guard let caHash = node.cluster.bootstrapping.readyCAHash else { return nil }
        let report = node.appointmentReport(at: now)
        return BackupManifest(
            datastore: node.settings.clusterKind.choice, generation: report.generation,
            caHash: caHash,
            facts: report.facts, hostname: node.settings.hostname,
            certificate: node.configuration.certificate.encode())
    }

    /// Returns a backup's header and its mesh section, or `nil` if no cluster is ready.
    package func start(fileKey: SecretBytes, created: UInt64, at now: BootInstant) -> [UInt8]? {
        let mesh = node.meshBackup
        guard let manifest = self.manifest(at: now),
            let header = BackupHeader(
                meshID: node.configuration.token.meshID, owner: mesh.owner, fileKey: fileKey,
                createdUnixSeconds: created, signer: node.configuration.identity.signingKey)
        else { return nil }
        let writer = BackupSectionWriter(.mesh, fileKey: fileKey)
        var bytes = header.encoded + writer.append(manifest.encoded, to: BackupEntry.manifest)
        for (name, entry) in mesh.encoded.sorted(by: { $0.key < $1.key }) {
            bytes += writer.append(entry, to: name)
        }
        return bytes + writer.finish()
    }

    /// - Parameter now: seconds since 1970.
    package func coverage(sites: [NodeID: String], watch: BackupWatch, at now: UInt64)
        -> BackupCoverage
    {
        let servers = node.cluster.servers
        let serverSites = Set(servers.compactMap { sites[$0] })
        let entries = node.records.ledger.entries(bucket: LedgerBucket.cluster).filter {
            $0.key == BackupReport.key
        }
        let names = entries.isEmpty ? [:] : node.hostnames
        let keepers = entries.compactMap { entry -> BackupCoverage.Keeper? in
            guard let report = try? BackupReport(decoding: entry.value),
                let name = names[entry.owner]
            else { return nil }
            let isOffSite = sites[entry.owner].map { !serverSites.contains($0) } ?? false
            return BackupCoverage.Keeper(
                id: entry.owner, name: name, report: report,
                isOffSite: isOffSite && !serverSites.isEmpty)
        }
        return BackupCoverage(
            keepers, watch: watch, isOwnerKeySafe: keepers.isEmpty || node.isOwnerKeySafe, at: now)
    }
}
