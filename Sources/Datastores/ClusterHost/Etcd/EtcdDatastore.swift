import ClusterModel
import Configuration
import Glibc

extension Datastore {
    /// A plain etcd.
    package static let etcd: Datastore = {
        var datastore = Datastore(kind: .etcd, check: checkEtcd) { _ in .etcd }
        datastore.needsSnapshots = true
        datastore.issuesCertificates = true
        datastore.etcd = { _, directory in
            let paths = HostPaths(directory: directory)
            return LocalEtcd(
                clientFiles: paths.tlsFiles, peerFiles: paths.tlsFiles, dataDirectory: paths.data,
                isStandalone: true, interrupt: -1)
        }
        datastore.restore = { _, directory in EtcdRestore(directory: directory) }
        return datastore
    }()
}

extension DatastoreRunner {
    package static let etcd = DatastoreRunner { EtcdDriver(settings: $0, interrupt: $1) }
}

private func checkEtcd(_ setup: DatastoreSetup) throws(DatastorePreflightError) {
    let programs = setup.config.clusterRole == .agent ? [] : ["etcd", "etcdctl"]
    let missing = programs.filter { locateProgram($0) == nil }
    guard missing.isEmpty else {
        try DatastorePreflightError.checkMode(of: missing, for: .etcd)
        throw DatastorePreflightError(
            message: "--cluster etcd: \(missing.joined(separator: " and ")) not found",
            fix: "install them (Debian: `apt-get install etcd-server etcd-client`), or pass --role "
                + "none",
            command: etcdInstallCommand)
    }
    // Check versions only before the first start, because the check would slow down restarts.
    guard let state = setup.stateDirectory,
        !fileExists(ClusterRecordFile.path(inStateDirectory: state))
    else { return }
    for program in programs {
        let result = runProgram(program, ["--version"], limit: 10_000)
        guard result.succeeded, let version = EtcdVersion(output: result.output),
            !version.hasLearners
        else { continue }
        throw DatastorePreflightError(
            message: "--cluster etcd: \(program) is version \(version.text), but 3.4 or later is "
                + "required", fix: "install a newer etcd and etcdctl, or pass --role none",
            command: etcdInstallCommand)
    }
}

/// Installs the distribution's current etcd; `nil` if its package manager is unknown.
var etcdInstallCommand: String? {
    locateProgram("apt-get").map { _ in "apt-get install -y --reinstall etcd-server etcd-client" }
}
