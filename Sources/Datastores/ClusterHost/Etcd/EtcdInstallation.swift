import ClusterModel
import NetAddress

/// What ``EtcdRestore`` needs to know about an etcd that runs as its own process.
protocol EtcdInstallation: Sendable {
    var dataDirectory: String { get }
    /// What a restore replaces, relative to the data directory; empty for all of it.
    var replacedPart: String { get }
    var caKeyFile: String { get }
    /// See ``DatastoreRestore``.
    var backupFiles: [String: String] { get }
    var version: K3sVersion? { get }
    func backupFiles(among secrets: String?) throws(HostFailure) -> [String: String]
    func check(_ seed: BackupSeed) throws(HostFailure)

    func checkReadiness(_ record: HostRecord) throws(HostFailure)
    /// - Throws: if the snapshot is damaged, or belongs to a cluster that this one cannot replace.
    func verify(_ snapshot: SnapshotFile, _ record: HostRecord, allowsForeign: Bool)
        throws(HostFailure)
    /// Calls `body` while etcd's programs are available. It does not create `directory`.
    func withWorkspace(at directory: String, _ body: (EtcdWorkspace) throws(HostFailure) -> Void)
        throws(HostFailure)
}

/// The etcd of `--cluster etcd`.
struct StandaloneEtcd: EtcdInstallation {
    let directory: String

    private var paths: HostPaths { HostPaths(directory: directory) }
    var dataDirectory: String { paths.data }
    var replacedPart: String { "" }
    var caKeyFile: String { paths.caKey }
    var backupFiles: [String: String] { ["ca.crt": paths.caCertificate, "ca.key": paths.caKey] }
    var version: K3sVersion? { nil }

    /// The data does not depend on the CA, so a cluster from a plain snapshot gets a new one.
    func backupFiles(among secrets: String?) -> [String: String] { [:] }

    func check(_ seed: BackupSeed) throws(HostFailure) {
        _ = try SnapshotFile(path: seed.snapshot).verify(searchingFor: [])
        // Fails if a program is missing.
        _ = try EtcdWorkspace(directory: seed.path, locate: locateProgram)
    }

    func checkReadiness(_ record: HostRecord) throws(HostFailure) {
        _ = try EtcdClient(paths.tlsFiles, interrupt: -1).agents(at: [record.address])
    }

    func verify(_ snapshot: SnapshotFile, _ record: HostRecord, allowsForeign: Bool)
        throws(HostFailure)
    {
        // A snapshot lists its members as JSON, and mesh addresses derive from node IDs.
        let members = ([record.address] + record.endpoints).map { "\"\(EtcdPlan.peerURL($0))\"" }
        let isOwn = try snapshot.verify(searchingFor: members.map { Array($0.utf8) })
        guard isOwn || allowsForeign else {
            throw HostFailure(
                "\(snapshot.path) is a snapshot of another cluster: it lists none of the current "
                    + "servers (pass --allow-foreign to load it anyway)")
        }
    }

    func withWorkspace(at directory: String, _ body: (EtcdWorkspace) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        try body(try EtcdWorkspace(directory: directory, locate: locateProgram))
    }
}
