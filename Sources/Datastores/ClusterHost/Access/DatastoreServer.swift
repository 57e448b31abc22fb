import ClusterModel
import Cryptography
import FoundationEssentials
import Glibc
import LinuxIO
import MeshBase

/// Performs ``DatastoreRequest``s in a process that has root.
package struct DatastoreServer: Sendable {
    private let executor: ClusterExecutor
    private let k3s: K3sSettings?
    private let restore: (any DatastoreRestore)?
    private let store: SnapshotStore?
    /// `nil` without the sandbox.
    package var inputPolicy: InputFilePolicy?
    /// `nil` unless the datastore is Kubernetes.
    package var adminKubeconfig: String?
    /// See ``Datastore/dataDirectories``.
    package var dataDirectories: [String] = []

    /// - Parameter k3s: `nil` for other datastores.
    /// - Parameter restore: `nil` if the datastore cannot be restored.
    package init(
        executor: ClusterExecutor, k3s: K3sSettings?, restore: (any DatastoreRestore)?,
        etcd: LocalEtcd? = nil
    ) {
        store = etcd.map { SnapshotStore(etcd: $0, directory: executor.directory) }
        self.executor = executor
        self.k3s = k3s
        self.restore = restore
    }

    /// Validates and performs a request, and returns the result as JSON. Blocks, except for
    /// `execute`.
    package func respond(to request: DatastoreRequest) throws(HostFailure) -> Data {
        guard request.isValid else {
            let reason = "a name or a path contains characters that are not allowed"
            // A command has no other way to fail.
            if case .execute(.admit(let join)) = request {
                executor.report(join.refused(.badRequest))
            } else if case .execute = request {
                executor.report(.failed(reason: FailureCause(reason)))
            }
            throw HostFailure(reason)
        }
        let result = try perform(request)
        let encoder = JSONEncoder()
        encoder.userInfo = Diagnostic.keepsTypes
        guard let data = try? encoder.encode(result) else {
            throw HostFailure("cannot encode the datastore's response")
        }
        return data
    }

    private func perform(_ request: DatastoreRequest) throws(HostFailure) -> any Encodable {
        let directory = executor.directory
        let maintenance = DatastoreMaintenance(k3s: k3s, directory: directory, store: store)
        if request.copiesPresentData { try requireIntactData() }
        switch request {
        case .execute(let command): executor.execute(command)
        case .yieldLeadership: executor.yieldLeadership()
        case .shutDown: executor.shutDown()
        case .maintain(let task): return try result(of: task, maintenance)
        case .setPaused(true): try executor.pause(.requested)
        case .setPaused(false): resumeWithPresentData()
        case .takeSnapshot: if k3s == nil { try store?.saveIfDue(at: UInt64(clamping: time(nil))) }
        case .saveSnapshot: return try snapshotStore().saveManual(at: UInt64(clamping: time(nil)))
        case .listSnapshots: return maintenance.snapshots
        case .listPreviousData: return previousData
        case .listProblems: return executor.problems + unmetPreconditions + diskFindings
        case .maintenanceReport: return maintenance.report()
        case .updateCertificate(let node, let ipv6, let name):
            return try updateEtcdCertificate(in: directory, node: node, ipv6: ipv6, dnsName: name)
        case .etcdClientAccess:
            return try EtcdClientAccess(snapshotStore().etcd, directory: directory)
        case .issueCertificate(let request, let user):
            guard let adminKubeconfig else { throw HostFailure("this datastore is not Kubernetes") }
            return try KubernetesClient(kubeconfig: adminKubeconfig, interrupt: -1).issue(
                request, for: user)
        case .cluster: return try restorable().cluster
        case .appendBackupSection(let key):
            try restorable().appendBackupSection(
                fileKey: SecretBytes(copying: key), etcd: snapshotStore().etcd)
        case .prepareSeed(let source, let keeps): try prepareSeed(from: source, keeps: keeps)
        case .rebuildOrigin: return RebuildOrigin(in: directory)
        case .listNewerData(let origin):
            return origin.newerData(in: renamedDataDirectories, beside: directory)
        case .listStrandedPods(let member): return try strandedPods(of: member)
        case .hasPods(let namespace, let labels):
            return try executor.kubernetes(.server).hasPods(in: namespace, matching: labels)
        case .planAdoption: return try K3sTakeover(k3s: k3sSettings(), directory: directory).plan()
        }
        return true
    }

    private func result(of task: MaintenanceTask, _ maintenance: DatastoreMaintenance)
        throws(HostFailure) -> MaintenanceResult
    {
        switch task {
        case .inspect(let requests): return .inspected(try restorable().inspect(requests))
        case .checkSnapshot(let snapshot, let allowsForeign):
            try withSnapshot(snapshot, for: "restore") { path throws(HostFailure) in
                try restorable().check(snapshot: path, allowsForeign: allowsForeign)
            }
        case .checkStopped(let address):
            if try restorable().serves(address) {
                return .failed("the datastore runs at \(address)")
            }
        case .proveRestore(let cluster, let number, let restorer):
            return .proof(try restorable().proof(cluster, number: number, restorer: restorer))
        case .save(let checkpoint): try restorable().remember(checkpoint)
        case .hold(let reason): try executor.pause(DatastorePause(.held, reason: reason))
        case .discard(let reason): try executor.pause(DatastorePause(.outdated, reason: reason))
        case .resume: executor.resume(.held)
        case .readLog:
            return .log(store.flatMap { WriteAheadLog(dataDirectory: $0.etcd.dataDirectory).end })
        case .reset(let snapshot, let number):
            try withSnapshot(snapshot, for: "restore") { path throws(HostFailure) in
                try restorable().reset(to: path, number: number)
            }
        case .commit:
            try restorable().beginHistory()
            try restorable().commit()
            // The other servers can rejoin only once this one runs.
            resumeWithPresentData()
        case .checkReady: try restorable().checkReadiness()
        case .checkBinary(let path, let hash):
            let found = try upgrade().check(path, expecting: hash)
            return .binary(found.version, hash: found.hash)
        case .readInstalledVersion: return .version(try upgrade().installed())
        case .proveUpgrade(let request, let owner):
            let restore = K3sRestore(k3s: try k3sSettings(), directory: executor.directory)
            return (try? restore.proof(of: request, owner: owner)).map { .proof($0) }
                ?? .servers(restore.servers)
        case .saveUpgradeSnapshot:
            let saved = try snapshotStore().saveBeforeUpgrade(
                from: try upgrade().installed(), at: UInt64(clamping: time(nil)))
            return .snapshot(path: saved.path)
        case .install(let path, let hash):
            return .version(try upgrade().replace(with: path, hash: hash))
        case .revert(let version): try upgrade().revert(to: version)
        case .restart(let reason): executor.restart(reason: reason)
        case .readKubelet: return .kubelet(try upgrade().kubeletStatus())
        case .readReport:
            return maintenance.report().map { .report($0) }
                ?? .failed("this machine has not joined the cluster")
        }
        return .done
    }

    private func strandedPods(of member: String) throws(HostFailure) -> [String] {
        let record = try HostRecord(in: executor.directory)
        let api = try executor.kubernetes(record.role)
        let name =
            member == record.name
            ? record.nodeName(in: executor.directory)
            : try api.list(.nodes, of: KubernetesNode.self)?.first { $0.memberName == member }?
                .metadata.name
        guard let name, record.role == .server || member == record.name else {
            throw HostFailure("this machine cannot list the pods of \(member)")
        }
        return try NodeDrain(of: name, api: api).strandedPods()
    }

    private func resumeWithPresentData() {
        executor.resume(.requested)
        executor.resume(.damaged)
    }

    /// A copy of damaged data would later replace that of the intact servers.
    private func requireIntactData() throws(HostFailure) {
        guard executor.problems.contains(where: { $0.has(.etcdData) && $0.level > .note }) else {
            return
        }
        throw HostFailure(
            "the etcd data on this machine is damaged; use another server, or if none remains, run `edgevpn-swift cluster resume` first"
        )
    }

    private var unmetPreconditions: [Diagnostic] {
        guard adminKubeconfig != nil else { return [] }
        let obstacle = (try? upgrade())?.obstacleToStart.map {
            Diagnostic(.k3sPrecondition, $0.cause, remedy: Remedy(.manual($0.fix)))
        }
        return [Cgroups.installed.problem, obstacle].compactMap(\.self)
    }

    private var renamedDataDirectories: [String] {
        let ofK3s = k3s.map { [$0.dataDirectory, $0.serverDirectory + "/db"] } ?? []
        return [executor.directory.parentPath, executor.directory] + ofK3s + dataDirectories
    }

    private var diskFindings: [Diagnostic] {
        let directories = [executor.directory.parentPath] + [k3s?.dataDirectory].compactMap(\.self)
        return (directories + dataDirectories).filter(isNearlyFull).prefix(1).map {
            Diagnostic(.diskFull, "the disk that holds \($0) is full or nearly full")
        }
    }

    private var previousData: [PreviousData] {
        let directory = executor.directory
        // A restore in progress may still go back to the data that it has renamed.
        guard [nil, .requested].contains(DatastorePause(in: directory)?.kind) else { return [] }
        // An adoption reads the data that it has renamed until the cluster runs.
        let phase = (try? HostRecord(in: directory))?.phase
        return PreviousData.all(in: renamedDataDirectories).filter {
            phase == .server || phase == .agent || !$0.path.contains(K3sTakeover.suffix)
        }
    }

    private func prepareSeed(from source: SeedSource, keeps: Bool) throws(HostFailure) {
        // A backup is read once, and each part is verified with its key.
        guard case .snapshot(let file, let secrets) = source else {
            return try restorable().prepareSeed(from: source, keeps: keeps)
        }
        try withSnapshot(file, for: "rebuild") { opened throws(HostFailure) in
            try restorable().prepareSeed(
                from: .snapshot(path: opened ?? file, secrets: secrets), keeps: keeps)
        }
    }

    /// `body` gets a checked and uncompressed snapshot.
    ///
    /// - Parameter operation: names the temporary file, because a restore and a rebuild can overlap.
    private func withSnapshot(
        _ path: String?, for operation: String, _ body: (String?) throws(HostFailure) -> Void
    ) throws(HostFailure) {
        guard let path else { return try body(nil) }
        try withOpenFile(path) { opened throws(HostFailure) in
            try CompressedSnapshot(path: opened).withPlainFile(
                at: "\(executor.directory).\(operation)-snapshot", body)
        }
    }

    /// Opens and checks a file. `body` gets a path that leads to that very file, also in a child.
    private func withOpenFile(_ path: String, _ body: (String) throws(HostFailure) -> Void)
        throws(HostFailure)
    {
        guard let inputPolicy else { return try body(path) }
        guard path.utf8.first == UInt8(ascii: "/") else {
            throw HostFailure("\(path) is not an absolute path")
        }
        let descriptor = open(path, TrustedExecutable.pathOnly | O_CLOEXEC)
        guard descriptor >= 0 else { throw HostFailure("open \(path): \(errnoText(errno))") }
        defer { close(descriptor) }
        try inputPolicy.check(descriptor, path: path)
        let opened = "/proc/\(getpid())/fd/\(descriptor)"
        do throws(HostFailure) {
            try body(opened)
        } catch {
            throw HostFailure(error.description.replacing(opened, with: path))
        }
    }

    private func restorable() throws(HostFailure) -> any DatastoreRestore {
        guard let restore else { throw HostFailure("this datastore cannot be restored") }
        return restore
    }

    private func snapshotStore() throws(HostFailure) -> SnapshotStore {
        guard let store else { throw HostFailure("this datastore has no etcd") }
        return store
    }

    private func k3sSettings() throws(HostFailure) -> K3sSettings {
        guard let k3s else { throw HostFailure("this datastore is not K3s") }
        return k3s
    }

    private func upgrade() throws(HostFailure) -> K3sUpgrade {
        K3sUpgrade(k3s: try k3sSettings(), directory: executor.directory, inputPolicy: inputPolicy)
    }
}
