import ClusterModel
import FoundationEssentials
import Glibc
import LinuxIO
import MeshBase

/// Reports datastore conditions that will need maintenance. Calls block.
package struct DatastoreMaintenance: Sendable {
    /// `nil` for other datastores.
    let k3s: K3sSettings?
    /// `state-dir/cluster`
    let directory: String
    let store: SnapshotStore?

    private var record: HostRecord? { try? HostRecord(in: directory) }

    /// - Returns: `nil` while this machine is not part of a certified cluster.
    package func report() -> MaintenanceReport? {
        guard let record, record.phase == .server || record.phase == .agent else { return nil }
        return k3s.map { report($0, record.role) } ?? etcdReport(record)
    }

    // MARK: - K3s

    private func report(_ k3s: K3sSettings, _ role: DatastoreRole) -> MaintenanceReport {
        var report = MaintenanceReport()
        var locations = [k3s.dataDirectory + "/agent"]
        if role == .server {
            locations += [k3s.serverDirectory + "/tls", k3s.serverDirectory + "/tls/etcd"]
            let value = { (key: String) in k3s.operatorItems(of: key)?.last }
            report.takesSnapshots = value("etcd-disable-snapshots") != "true"
            // Accept any custom schedule, but still report a month without a snapshot.
            if value("etcd-snapshot-schedule-cron") != nil { report.interval = 14 * 86_400 }
            report.newestSnapshot = snapshots.last?.createdUnixSeconds
            report.since = modified(k3s.serverDirectory + "/db/etcd/name")
        }
        for location in locations {
            for name in directoryEntries(location) where name.hasSuffix(".crt") {
                let path = "\(location)/\(name)"
                guard let end = certificateExpiry(in: path) else { continue }
                if name.contains("-ca") {
                    report.caExpiry = min(report.caExpiry ?? end, end)
                } else if Self.isRenewed(path.dropFirst(k3s.dataDirectory.count)),
                    end < report.certificateExpiry ?? .max
                {
                    (report.certificateExpiry, report.certificateFile) = (end, path)
                }
            }
        }
        report.version = Self.version(of: k3s.program)?.text ?? ""
        report.lacksImages = lacksImages(k3s)
        report.isBinaryReadOnly = K3sUpgrade(k3s: k3s, directory: directory).isReadOnly
        return report
    }

    /// The certificates that K3s issues at its start (pkg/util/services/services.go). A restart does
    /// not renew the operator's files, or those that only earlier releases issued.
    private static let renewedCertificates: [String: Set<String>] = [
        "/agent": [
            "client-kubelet", "serving-kubelet", "client-kube-proxy", "client-k3s-controller",
        ],
        "/server/tls": [
            "client-admin", "client-auth-proxy", "client-controller", "client-k3s-cloud-controller",
            "client-kube-apiserver", "client-scheduler", "client-supervisor",
            "serving-kube-apiserver",
        ],
        "/server/tls/etcd": ["client", "peer-server-client", "server-client"],
    ]

    /// - Parameter path: within the data directory.
    private static func isRenewed(_ path: Substring) -> Bool {
        let stem = String(path.dropLast(".crt".count))
        return renewedCertificates[stem.parentPath]?.contains(stem.fileName) ?? false
    }

    /// Whether K3s' agent has run for ten minutes without any image. Bundled images are read from
    /// `agent/images`, and pulled ones are in containerd's store.
    private func lacksImages(_ k3s: K3sSettings) -> Bool {
        let agent = k3s.dataDirectory + "/agent"
        guard let began = modified(agent + "/kubelet.kubeconfig"),
            UInt64(max(0, time(nil))) > began + 600
        else { return false }
        let blobs = agent + "/containerd/io.containerd.content.v1.content/blobs/sha256"
        return directoryEntries(agent + "/images").isEmpty && directoryEntries(blobs).isEmpty
    }

    /// - Parameter program: a path, or a name in the standard directories.
    static func version(of program: String) -> K3sVersion? {
        guard let path = locateProgram(program) else { return nil }
        let result = runCommand([path, "--version"], limit: 20_000)
        return result.succeeded ? K3sVersion(output: result.output) : nil
    }

    // MARK: - etcd

    /// The node's snapshots and those of K3s, oldest first.
    var snapshots: [StoredSnapshot] {
        let ofK3s = k3s.map {
            $0.operatorItems(of: "etcd-snapshot-dir")?.last ?? $0.serverDirectory + "/db/snapshots"
        }
        return [store?.path, ofK3s].compactMap(\.self).flatMap(StoredSnapshot.all)
            .sorted { ($0.createdUnixSeconds, $0.path) < ($1.createdUnixSeconds, $1.path) }
    }

    private func etcdReport(_ record: HostRecord) -> MaintenanceReport? {
        guard record.phase == .server, let store else { return nil }
        var report = MaintenanceReport()
        report.newestSnapshot = snapshots.last?.createdUnixSeconds
        report.since = modified(store.etcd.clientFiles.authority)
        return report
    }

    private func modified(_ path: String) -> UInt64? {
        fileExists(path) ? UInt64(clamping: modificationTime(path)) : nil
    }
}

/// Returns the expiry of the first certificate in a file. The others are CAs.
func certificateExpiry(in path: String) -> UInt64? {
    guard let der = try? certificateDER(readText(path)), let end = Certificate(der: der)?.expiry
    else { return nil }
    return UInt64(max(1, end))
}
