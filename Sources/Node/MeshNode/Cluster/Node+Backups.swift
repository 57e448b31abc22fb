import AdminLog
import Bootstrap
import ClusterControl
import ClusterModel
import Cryptography
import Ledger
import Membership
import MeshBase

/// The mesh's part of backups. See docs/development/protocols/backups.md.
extension Node {
    /// See ``BackupID/series``; `nil` until a cluster is ready.
    package var backupSeries: String? {
        cluster.summary?.readyCluster.map { BackupID.series(of: $0, owner: adminLog.state.owner) }
    }

    /// The servers that can write a backup, starting with this machine.
    package var backupServers: [NodeID] {
        let servers = cluster.coordinator.readyServers
        return servers.filter { $0 == id }
            + servers.filter {
                members[$0]?.facts.areKnown == true
            }
    }

    /// Returns `nil` if no cluster is ready.
    package func backupManifest(at now: BootInstant) -> BackupManifest? {
        guard let caHash = cluster.bootstrapping.readyCAHash else { return nil }
        let duties = appointmentReport(at: now)
        return BackupManifest(
            datastore: settings.clusterKind.choice, generation: duties.generation, caHash: caHash,
            facts: duties.facts, hostname: settings.hostname,
            certificate: configuration.certificate.encode())
    }

    /// Returns a backup's header and its mesh section, or `nil` if no cluster is ready.
    package func backupStart(fileKey: SecretBytes, created: UInt64, at now: BootInstant) -> [UInt8]?
    {
        let mesh = meshBackup
        guard let manifest = backupManifest(at: now),
            let header = BackupHeader(
                meshID: configuration.token.meshID, owner: mesh.owner, fileKey: fileKey,
                createdUnixSeconds: created, signer: configuration.identity.signingKey)
        else { return nil }
        let writer = BackupSectionWriter(.mesh, fileKey: fileKey)
        var bytes = header.encoded + writer.append(manifest.encoded, to: BackupEntry.manifest)
        for (name, entry) in mesh.encoded.sorted(by: { $0.key < $1.key }) {
            bytes += writer.append(entry, to: name)
        }
        return bytes + writer.finish()
    }

    /// - Parameter now: seconds since 1970.
    package func backupCoverage(sites: [NodeID: String], watch: BackupWatch, at now: UInt64)
        -> BackupCoverage
    {
        let servers = cluster.servers
        let serverSites = Set(servers.compactMap { sites[$0] })
        let entries = records.ledger.entries(bucket: LedgerBucket.cluster).filter {
            $0.key == BackupReport.key
        }
        let names = entries.isEmpty ? [:] : hostnames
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
            keepers, watch: watch, isOwnerKeySafe: keepers.isEmpty || isOwnerKeySafe, at: now)
    }
}
