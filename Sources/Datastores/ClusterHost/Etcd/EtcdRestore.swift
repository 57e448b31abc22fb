import ClusterModel
import MeshBase
import NetAddress

/// This machine's part of `cluster restore` for a plain etcd and for kubeadm.
///
/// The new data directory is built in a workspace and replaces the current one by two renames. It has
/// a new cluster ID, so a server that still has the previous data can never exchange entries with it.
package struct EtcdRestore: DatastoreRestore {
    package let directory: String
    private let etcd: any EtcdInstallation

    /// Bytes; etcd preallocates two segments of its write-ahead log.
    private static let logSpace: UInt64 = 128 << 20

    package init(directory: String) {
        self.init(StandaloneEtcd(directory: directory), directory: directory)
    }

    init(_ etcd: any EtcdInstallation, directory: String) {
        self.etcd = etcd
        self.directory = directory
    }

    private var data: String { etcd.dataDirectory + etcd.replacedPart }
    private var hasData: Bool { fileExists(etcd.dataDirectory + "/member/wal") }
    /// Holds the suffix that the previous data directory gets.
    private var undoFile: String { resetDirectory + "/previous" }

    package func serversSecret() throws(HostFailure) -> [UInt8] {
        try readFile(etcd.caKeyFile)
    }

    package func serves(_ address: IPAddress) -> Bool {
        answers(address, port: EtcdPlan.clientPort)
    }

    package func checkReadiness() throws(HostFailure) {
        try etcd.checkReadiness(try HostRecord(serverIn: directory))
    }

    // MARK: - Preflight checks

    package func check(snapshot: String?, allowsForeign: Bool) throws(HostFailure) {
        let record = try HostRecord(serverIn: directory)
        guard !Mount.exists(at: data) else {
            throw HostFailure("\(data) is a mount point; \(FindingCode.etcdMount.remedy.text)")
        }
        if let snapshot {
            try etcd.verify(SnapshotFile(path: snapshot), record, allowsForeign: allowsForeign)
        } else if !hasData, !fileExists(undoFile) {
            throw HostFailure("this machine has no etcd data; specify a snapshot")
        }
        let trial = try snapshot.map { path throws(HostFailure) in try self.trial(of: path, record)
        }
        guard trial?.isKept != true else { return }
        try checkSpace(for: snapshot ?? etcd.dataDirectory + "/member/snap/db")
        try inWorkspace { workspace throws(HostFailure) in
            guard let snapshot else { return }
            // Only a trial shows that the installed etcd can load the file.
            try load(snapshot, in: workspace, record)
            try trial?.keep(workspace.data)
        }
    }

    private func trial(of snapshot: String, _ record: HostRecord) throws(HostFailure)
        -> RestoreTrial
    {
        try RestoreTrial(of: SnapshotFile(path: snapshot), for: record, in: data.parentPath)
    }

    /// Filling the disk would stop the etcd that still runs.
    private func checkSpace(for database: String) throws(HostFailure) {
        let directory = data.parentPath
        guard let size = fileSize(database), let free = freeSpace(in: directory) else { return }
        guard free < EtcdRestore.logSpace || (free - EtcdRestore.logSpace) / 2 < size else {
            return
        }
        throw HostFailure(
            "\(directory) needs 128 MiB and twice the size of \(database) free; free some space")
    }

    // MARK: - Backups

    package var backupFiles: [String: String] { etcd.backupFiles }
    package var version: K3sVersion? { etcd.version }

    package func backupFiles(among secrets: String?) throws(HostFailure) -> [String: String] {
        try etcd.backupFiles(among: secrets)
    }

    package func check(_ seed: BackupSeed) throws(HostFailure) { try etcd.check(seed) }

    /// Creates the data of a founder, in place of what an interrupted attempt has left.
    func createData(from snapshot: String, _ record: HostRecord) throws(HostFailure) {
        try makeDirectories(data.parentPath)
        try inWorkspace { workspace throws(HostFailure) in
            try load(snapshot, in: workspace, record)
            try skipRevisions(in: workspace, record)
            removeTree(data)
            try move(workspace.data + etcd.replacedPart, to: data)
        }
    }

    // MARK: - Reset

    package func reset(to snapshot: String?, number: UInt32) throws(HostFailure) {
        try undo()
        let record = try HostRecord(serverIn: directory)
        try makeDirectory(resetDirectory)
        try inWorkspace { workspace throws(HostFailure) in
            if let snapshot {
                try load(snapshot, in: workspace, record)
            } else {
                try loadCurrentData(in: workspace, record)
            }
            try skipRevisions(in: workspace, record)
            try replaceData(from: workspace, suffix: ".before-restore-\(number)")
        }
    }

    private func replaceData(from workspace: EtcdWorkspace, suffix: String) throws(HostFailure) {
        do throws(HostFailure) {
            try moveAside(data + suffix, suffix: ".old")
            try writeFile(undoFile, Array(suffix.utf8))
            try moveAside(data, suffix: suffix)
            try move(workspace.data + etcd.replacedPart, to: data)
        } catch {
            try undo()
            throw error
        }
    }

    package func commit() throws(HostFailure) {
        guard fileExists(undoFile) else { return }
        var record = try HostRecord(serverIn: directory)
        record.memberID = 0
        record.endpoints = [record.address]
        try record.store(in: directory)
        removeTree(resetDirectory)
    }

    /// Puts back the data that an uncommitted reset replaced.
    private func undo() throws(HostFailure) {
        guard fileExists(undoFile) else { return }
        let previous = data + (try readText(undoFile))
        if fileExists(previous) {
            try moveAside(data, suffix: ".failed-restore")
            try move(previous, to: data)
        }
        removeFile(undoFile)
    }

    /// The workspace is on the data's file system, so that a rename can replace the data.
    private func inWorkspace(_ body: (EtcdWorkspace) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        try etcd.withWorkspace(at: data.parentPath + "/restore-work") {
            workspace throws(HostFailure) in
            removeTree(workspace.directory)
            try makeDirectory(workspace.directory)
            defer { removeTree(workspace.directory) }
            try body(workspace)
        }
    }

    private func load(_ snapshot: String, in workspace: EtcdWorkspace, _ record: HostRecord)
        throws(HostFailure)
    {
        guard try !trial(of: snapshot, record).take(to: workspace.data) else { return }
        try workspace.restore(snapshot, as: record)
        // The snapshot lists agents that have left since. The current ones register again.
        try workspace.query(["del", "--prefix", EtcdPlan.agentPrefix])
    }

    private func skipRevisions(in workspace: EtcdWorkspace, _ record: HostRecord)
        throws(HostFailure)
    {
        let database = EtcdDatabase(dataDirectory: workspace.data)
        if try database.skipRevisions(record, in: directory) { return }
        try workspace.query(["compaction", "--physical", "1"])
        guard try database.skipRevisions(record, in: directory) else {
            throw HostFailure("the restored database has no compacted revision")
        }
    }

    /// The database file alone lacks what is only in the write-ahead log, so etcd replays a copy.
    private func loadCurrentData(in workspace: EtcdWorkspace, _ record: HostRecord)
        throws(HostFailure)
    {
        guard hasData else {
            throw HostFailure("this machine has no etcd data; specify a snapshot")
        }
        try makeDirectory(workspace.data)
        try copyRecursively(etcd.dataDirectory + "/member", to: workspace.data)
        try WriteAheadLog(dataDirectory: workspace.data).commitAll()
        try workspace.query(["snapshot", "save", "current.db"], dropsOtherMembers: true)
        removeTree(workspace.data)
        try workspace.restore("current.db", as: record)
    }
}
