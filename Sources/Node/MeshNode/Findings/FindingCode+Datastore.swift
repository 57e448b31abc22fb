import ClusterControl
import MeshBase

/// The findings about this machine's part in the cluster, Services and backups.
extension FindingCode {
    /// This machine has joined a working cluster.
    package static let clusterHealthy = Self(
        "cluster-healthy", .cluster, .good, explainedBy: [.datastoreStarting],
        vouchesForSection: true)
    /// This node will not bootstrap or join a cluster.
    package static let clusterRefused = Self(
        "cluster-refused", .cluster, .problem, explainedBy: clusterFailures)
    /// This node has not joined a cluster yet. It is a problem if the bootstrap needs an operator,
    /// has lacked machines for three minutes, or has been starting for ten.
    package static let clusterPending = Self(
        "cluster-pending", .cluster, .starting, .waiting, .problem, deadline: .seconds(600),
        explainedBy: clusterFailures + obstaclesToStart)
    /// This machine has left the cluster. `cluster rejoin` adds it again.
    package static let clusterLeft = Self(
        "cluster-left", .cluster, .note, text: "this machine has left the cluster",
        explainedBy: clusterFailures)
    /// This machine has the data of a cluster, and its node runs without the `cluster`
    /// option.
    package static let datastoreUnmanaged = Self(
        "datastore-unmanaged", .cluster, .problem,
        text: "this machine has a cluster's data, but its node runs without a datastore",
        explainedBy: [.datastoreNotConfigured])
    /// The cluster works, and a server without a quorum keeps the data of
    /// [another history](docs/guides/repair-a-cluster.md#choose-between-two-histories).
    package static let otherHistory = Self("other-history", .cluster, .problem)
    /// Another process listens on port 2379 or 2380 at all addresses, so etcd cannot start.
    package static let datastorePortInUse = Self("datastore-port-in-use", .cluster, .problem)
    /// The LAN reaches the cluster's ports.
    package static let clusterPortsOpen = Self(
        "cluster-ports-open", .cluster, .note,
        text: "hosts outside the mesh can reach the cluster's API and kubelet on this machine",
        remedy: Remedy(.set("cluster-ports", "closed"), "unless they need to"))
    /// The cluster's ports are closed to the LAN. It is a note if a revocation overrides
    /// `cluster-ports: open`.
    package static let clusterPortsClosed = Self(
        "cluster-ports-closed", .cluster, .good, .note, vouchesForSection: true)
    /// A rejoin, a restore or an adoption has renamed data. It needs `--verbose`, unless the disk has
    /// less than 15% free.
    package static let previousData = Self("previous-data", .cluster, .note)
    /// Another etcd listens on 127.0.0.1:2379.
    package static let otherEtcd = Self(
        "other-etcd", .etcd, .note,
        text: "another etcd listens on 127.0.0.1:2379; by default, etcdctl reads and writes "
            + "there, not in the cluster")
    /// Another load balancer keeps a restricted Service
    /// [open to the LAN](docs/reference/reachability.md#nodeports).
    package static let serviceExposed = Self("service-exposed", .services, .note)
    /// A machine or guest has the name of a Service or an Ingress.
    package static let nameConflict = Self("name-conflict", .services, .problem, .note)
    /// The cluster's host `*.ZONE` resolves the LAN's short names.
    package static let searchDomainsHidden = Self("search-domains-hidden", .services, .note)
    /// A Kubernetes Service or Ingress has a name in the mesh.
    package static let servicePublished = Self("service-published", .services, .good)
    /// A Service has pods, and none has been ready for 30 seconds. Only servers report it.
    package static let serviceDown = Self("service-down", .services, .problem)
    /// No machine has a ready pod of a Service, which may have been scaled to zero. Servers do not report it.
    package static let serviceUnready = Self("service-unready", .services, .note)
    /// This server cannot watch Services. Published names keep resolving.
    package static let servicesUnwatched = Self(
        "services-unwatched", .services, .note,
        remedy: Remedy(
            .manual(
                "check that the Kubernetes API is healthy; the published names keep resolving"
            )))
    /// A Service, an Ingress or an HTTPRoute exceeds a limit, and is not published.
    package static let serviceLimit = Self("service-limit", .services, .problem)
    /// An object does not get its
    /// [address or a name](docs/reference/kubernetes-services.md#events). A note means that it
    /// waits for its controller.
    package static let serviceRefused = Self("service-refused", .services, .problem, .note)
    /// This machine keeps backups, and has none yet.
    package static let backupPending = Self(
        "backup-pending", .backups, .starting, .waiting, .problem,
        deadline: BackupWatch.firstCopyLimit)
    /// No machine [keeps backups](docs/guides/back-up-a-cluster.md), or none has fetched one yet.
    package static let backupMissing = Self("backup-missing", .backups, .note, .problem)
    /// The newest backup is more than three days old.
    package static let backupOld = Self("backup-old", .backups, .problem, .note)
    /// A machine at a site without servers has a recent backup.
    package static let backupOffSite = Self("backup-off-site", .backups, .good)
    /// Only machines at the servers' sites have a backup.
    package static let backupOnSite = Self("backup-on-site", .backups, .note)
    /// A machine with `keep-backups` lacks the grant `backup`.
    package static let backupDenied = Self("backup-denied", .backups, .note, .problem)
    /// A machine with `keep-backups` cannot fetch a backup.
    package static let backupFailing = Self("backup-failing", .backups, .note, .problem)
    /// A machine with `keep-backups` has no space for another backup.
    package static let backupDiskFull = Self("backup-disk-full", .backups, .problem)
    /// No copy of the owner key is [known apart from the servers](docs/reference/backups.md#proof-of-the-owner-key).
    package static let backupKeyUnproven = Self("backup-key-unproven", .backups, .problem)
    /// A kept copy [no longer matches its checksum](docs/reference/backups.md#damaged-copies).
    package static let backupDamaged = Self(
        "backup-damaged", .backups, .problem,
        remedy: Remedy(
            .manual(
                "check its disk, then delete `backups/*.damaged.backup` in its state directory")))
    /// This machine has renamed data that is newer than the backup from which the cluster was
    /// rebuilt. [Load it](docs/guides/back-up-a-cluster.md#load-renamed-data) or delete it.
    package static let dataNewerThanBackup = Self("data-newer-than-backup", .backups, .note)
}
