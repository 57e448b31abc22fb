import ClusterPlan
import MeshBase
import NetAddress

/// This machine's part of `cluster restore` for a plain etcd.
///
/// The new data directory is built in a workspace and replaces the current one by two renames. It has
/// a new cluster ID, so a server that still has the previous data can never exchange entries with it.
package struct EtcdRestore: DatastoreRestore {
    package let directory: String

    /// Bytes; etcd preallocates two segments of its write-ahead log.
    private static let logSpace: UInt64 = 128 << 20

    package init(directory: String) {
        self.directory = directory
    }

    private var paths: HostPaths { HostPaths(directory: directory) }
    /// Holds the suffix that the previous data directory gets.
    private var undoFile: String { resetDirectory + "/previous" }

    package func serversSecret() throws(HostFailure) -> [UInt8] {
        try readFile(paths.caKey)
    }

    package func serves(_ address: IPAddress) -> Bool {
        answers(address, port: UInt16(EtcdPlan.clientPort))
    }

    package var isReady: Bool {
        guard let record = try? serverRecord() else { return false }
        let control = EtcdClient(paths.tlsFiles, interrupt: -1)
        return (try? control.agents(at: [record.address])) != nil
    }

    // MARK: - Preflight checks

    package func check(snapshot: String?, allowsForeign: Bool) throws(HostFailure) {
        let record = try serverRecord()
        let workspace = try EtcdWorkspace(directory: directory + "/restore-check")
        guard let snapshot else {
            guard fileExists(paths.writeAheadLog) || fileExists(undoFile) else {
                throw HostFailure("this machine has no etcd data; specify a snapshot")
            }
            return try checkSpace(for: paths.data + "/member/snap/db")
        }
        // A snapshot lists its members as JSON, and mesh addresses derive from node IDs.
        let members = ([record.address] + record.endpoints).map { "\"\(EtcdPlan.peerURL($0))\"" }
        let isOwn = try SnapshotFile(path: snapshot).verify(
            searchingFor: members.map { Array($0.utf8) })
        guard isOwn || allowsForeign else {
            throw HostFailure(
                "\(snapshot) is a snapshot of another cluster: it lists none of the current "
                    + "servers (pass --allow-foreign to load it anyway)")
        }
        try checkSpace(for: snapshot)
        // Only a trial shows that the installed etcd can load the file.
        try prepare(workspace)
        defer { removeScratch(workspace.directory) }
        try load(snapshot, in: workspace, record, number: 0)
    }

    /// Filling the disk would stop the etcd that still runs.
    private func checkSpace(for database: String) throws(HostFailure) {
        guard let size = fileSize(database), let free = freeSpace(in: directory) else { return }
        guard free < EtcdRestore.logSpace || (free - EtcdRestore.logSpace) / 2 < size else {
            return
        }
        throw HostFailure(
            "\(directory) needs 128 MiB and twice the size of \(database) free; free some space")
    }

    // MARK: - Reset

    package func reset(to snapshot: String?, number: UInt32) throws(HostFailure) {
        try undo()
        let record = try serverRecord()
        let workspace = try EtcdWorkspace(directory: resetDirectory + "/work")
        try makeDirectory(resetDirectory)
        try prepare(workspace)
        defer { removeScratch(workspace.directory) }
        if let snapshot {
            try load(snapshot, in: workspace, record, number: number)
        } else {
            try loadCurrentData(in: workspace, record, number: number)
        }
        let suffix = ".before-restore-\(number)"
        do throws(HostFailure) {
            try moveAside(paths.data + suffix, suffix: ".old")
            try writeFile(undoFile, Array(suffix.utf8))
            try moveAside(paths.data, suffix: suffix)
            try move(workspace.data, to: paths.data)
        } catch {
            try undo()
            throw error
        }
    }

    package func commit() throws(HostFailure) {
        guard fileExists(undoFile) else { return }
        var record = try serverRecord()
        record.memberID = 0
        record.endpoints = [record.address]
        try writeFile(paths.record, Array(record.text.utf8))
        removeScratch(resetDirectory)
    }

    /// Puts back the data that an uncommitted reset replaced.
    private func undo() throws(HostFailure) {
        guard fileExists(undoFile) else { return }
        let previous = paths.data + (try readText(undoFile))
        if fileExists(previous) {
            try moveAside(paths.data, suffix: ".failed-restore")
            try move(previous, to: paths.data)
        }
        removeFile(undoFile)
    }

    private func prepare(_ workspace: EtcdWorkspace) throws(HostFailure) {
        removeScratch(workspace.directory)
        try makeDirectory(workspace.directory)
    }

    private func load(
        _ snapshot: String, in workspace: EtcdWorkspace, _ record: HostRecord, number: UInt32
    ) throws(HostFailure) {
        try workspace.restore(snapshot, as: record, number: number)
        // The snapshot lists agents that have left since. The current ones register again.
        try workspace.query(["del", "--prefix", EtcdPlan.agentPrefix])
    }

    /// The database file alone lacks what is only in the write-ahead log, so etcd replays a copy.
    private func loadCurrentData(
        in workspace: EtcdWorkspace, _ record: HostRecord, number: UInt32
    ) throws(HostFailure) {
        guard fileExists(paths.writeAheadLog) else {
            throw HostFailure("this machine has no etcd data; specify a snapshot")
        }
        try copyDirectory(paths.data, to: workspace.data)
        try workspace.query(["snapshot", "save", "current.db"], dropsOtherMembers: true)
        removeScratch(workspace.data)
        try workspace.restore("current.db", as: record, number: number)
    }
}
