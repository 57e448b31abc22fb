import ClusterPlan
import FoundationEssentials
import Glibc
import LinuxIO
import MeshBase

/// Reports datastore conditions that will need maintenance, and takes snapshots of a plain etcd.
/// Calls block.
package struct DatastoreMaintenance: Sendable {
    private let k3s: K3sSettings?
    /// `state-dir/cluster`
    private let directory: String
    private let etcdctl: String

    /// - Parameter k3s: `nil` for a plain etcd.
    package init(k3s: K3sSettings?, directory: String, etcdctl: String = "etcdctl") {
        self.k3s = k3s
        self.directory = directory
        self.etcdctl = etcdctl
    }

    private var record: HostRecord? { try? HostRecord(in: directory) }

    /// - Returns: `nil` while this machine is not part of a certified cluster.
    package func report() -> MaintenanceReport? {
        guard let record, record.phase == .server || record.phase == .agent else { return nil }
        return k3s.map { report($0, record.role) } ?? etcdReport(record)
    }

    // MARK: - K3s

    private func report(_ k3s: K3sSettings, _ role: DatastoreRole) -> MaintenanceReport {
        var report = MaintenanceReport()
        var places = [k3s.dataDirectory + "/agent"]
        if role == .server {
            places += [k3s.serverDirectory + "/tls", k3s.serverDirectory + "/tls/etcd"]
            let texts = ([k3s.mainConfiguration] + dropIns(k3s)).compactMap { try? readText($0) }
            let value = { (key: String) in K3sPlan.value(of: key, inFiles: texts) }
            report.takesSnapshots = value("etcd-disable-snapshots") != "true"
            // Accept any custom schedule, but still report a month without a snapshot.
            if value("etcd-snapshot-schedule-cron") != nil { report.interval = 14 * 86_400 }
            let snapshots =
                value("etcd-snapshot-dir") ?? k3s.serverDirectory + "/db/snapshots"
            report.newestSnapshot = files(in: snapshots).map(\.time).max()
            report.since = entry(k3s.serverDirectory + "/db/etcd/name")?.time
        }
        for place in places {
            for name in directoryEntries(place) where name.hasSuffix(".crt") {
                guard let end = end(ofCertificate: "\(place)/\(name)") else { continue }
                if name.contains("-ca") {
                    report.caExpiry = min(report.caExpiry ?? end, end)
                } else {
                    report.certificateExpiry = min(report.certificateExpiry ?? end, end)
                }
            }
        }
        report.version = version(of: k3s.program)?.text ?? ""
        report.lacksImages = lacksImages(k3s)
        return report
    }

    /// Whether K3s' agent has run for ten minutes without any image. Bundled images are read from
    /// `agent/images`, and pulled ones are in containerd's store.
    private func lacksImages(_ k3s: K3sSettings) -> Bool {
        let agent = k3s.dataDirectory + "/agent"
        guard let began = entry(agent + "/kubelet.kubeconfig")?.time,
            UInt64(max(0, time(nil))) > began + 600
        else { return false }
        let blobs = agent + "/containerd/io.containerd.content.v1.content/blobs/sha256"
        return directoryEntries(agent + "/images").isEmpty && directoryEntries(blobs).isEmpty
    }

    private func dropIns(_ k3s: K3sSettings) -> [String] {
        directoryEntries(k3s.dropInDirectory)
            .filter { $0.hasSuffix(".yaml") || $0.hasSuffix(".yml") }
            .map { k3s.dropInDirectory + "/" + $0 }
    }

    /// Returns the expiry of the first certificate in a file. The others are CAs.
    private func end(ofCertificate path: String) -> UInt64? {
        guard let der = try? certificateDER(readText(path)), let end = Certificate(der: der)?.expiry
        else { return nil }
        return UInt64(max(1, end))
    }

    /// - Parameter program: a path, or a name in the standard directories.
    package func version(of program: String) -> K3sVersion? {
        guard let path = locateProgram(program) else { return nil }
        let result = runCommand([path, "--version"], limit: 20_000, interrupt: -1)
        return result.succeeded ? K3sVersion(output: result.output) : nil
    }

    // MARK: - etcd

    /// Outside the datastore's directory, so that snapshots stay when the data is moved away.
    private var snapshotDirectory: String { directory + ".snapshots" }

    private func etcdReport(_ record: HostRecord) -> MaintenanceReport? {
        guard record.phase == .server else { return nil }
        var report = MaintenanceReport()
        report.newestSnapshot = files(in: snapshotDirectory).map(\.time).max()
        report.since = entry(directory + "/ca.crt")?.time
        return report
    }

    /// Takes a snapshot of a plain etcd if the last one is 12 hours old, and prunes old snapshots.
    ///
    /// - Parameter now: seconds since 1970.
    package func takeSnapshot(at now: UInt64) throws(HostFailure) {
        guard k3s == nil, let record, record.phase == .server else { return }
        let known = files(in: snapshotDirectory)
        guard SnapshotRetention.isDue(newest: known.map(\.time).max(), at: now) else { return }
        try makeDirectory(snapshotDirectory)
        let paths = HostPaths(directory: directory)
        for name in directoryEntries(snapshotDirectory) where name.hasSuffix(".part") {
            removeFile("\(snapshotDirectory)/\(name)")
        }
        try checkSpace(for: paths.data + "/member/snap/db")
        let result = runCommand(
            [
                locateProgram(etcdctl) ?? etcdctl,
                "--endpoints=\(EtcdPlan.clientURL(record.address))",
                "--cacert=\(paths.caCertificate)", "--cert=\(paths.certificate)",
                "--key=\(paths.key)",
                "--command-timeout=120s", "snapshot", "save", "\(snapshotDirectory)/etcd-\(now).db",
            ], environment: ["ETCDCTL_API=3"], limit: 121_000, interrupt: -1)
        guard result.succeeded else { throw HostFailure("snapshot save: \(result.problem)") }
        for name in SnapshotRetention.surplus(files(in: snapshotDirectory)) {
            removeFile("\(snapshotDirectory)/\(name)")
        }
    }

    /// A snapshot that fills the disk would stop the datastore.
    private func checkSpace(for database: String) throws(HostFailure) {
        guard let size = fileSize(database), let free = freeSpace(in: snapshotDirectory) else {
            return
        }
        guard free / 4 > size else {
            throw HostFailure(
                "skipped the snapshot: it needs free disk space of four times the database size")
        }
    }

    private func files(in directory: String) -> [SnapshotRetention.File] {
        // etcd clients write to `NAME.part` first.
        directoryEntries(directory).filter { !$0.hasSuffix(".part") }
            .compactMap { entry("\(directory)/\($0)") }
    }

    private func entry(_ path: String) -> SnapshotRetention.File? {
        var entry = stat()
        guard stat(path, &entry) == 0, entry.st_mode & S_IFMT == S_IFREG else { return nil }
        return SnapshotRetention.File(
            name: String(path.split(separator: "/").last ?? ""),
            size: UInt64(max(0, entry.st_size)), time: UInt64(max(0, entry.st_mtim.tv_sec)))
    }
}
