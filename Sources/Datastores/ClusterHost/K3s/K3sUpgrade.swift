import ClusterModel
import Glibc
import LinuxIO
import MeshBase
import Synchronization

/// Replaces this machine's K3s binary. Calls block, and may be repeated.
///
///     /usr/local/bin/k3s                        the binary
///     /usr/local/bin/k3s.previous               the previous binary, for a rollback
///     /usr/local/bin/.k3s-upgrade-XXXXXX/k3s    a copy of the new file, in a directory with mode 0700
///
/// The file that an upgrade specifies is only ever read. Its copy is verified, then run, then installed.
/// The copy is next to the binary because that file system allows execution and an atomic rename.
package struct K3sUpgrade: Sendable {
    private let k3s: K3sSettings
    private let directory: String
    private let inputPolicy: InputFilePolicy?
    private let cgroups: Cgroups

    private static let stagingPrefix = ".k3s-upgrade-"
    /// Held while a copy exists, so that any other staging directory is left over from a crash.
    private static let staging = Mutex(())

    package init(
        k3s: K3sSettings, directory: String, inputPolicy: InputFilePolicy? = nil,
        cgroups: Cgroups = .installed
    ) {
        self.cgroups = cgroups
        self.inputPolicy = inputPolicy
        self.k3s = k3s
        self.directory = directory
    }

    /// The installed binary, with symbolic links resolved.
    private func program() throws(HostFailure) -> String {
        guard let path = locateProgram(k3s.program).flatMap(SystemFile.realPath) else {
            throw HostFailure("\(k3s.program) is not installed")
        }
        return path
    }

    /// Checks that the file can replace K3s on this machine, and changes nothing.
    ///
    /// - Parameter expected: the SHA-256 that the file must have. It is `nil` only on the machine where the
    ///   operator specified the file.
    package func check(
        _ path: String, expecting expected: Bytes32?
    ) throws(HostFailure) -> (version: K3sVersion, hash: Bytes32) {
        try withVerifiedCopy(of: path, expecting: expected) { _ in }
    }

    /// Whether the binary is part of a system image, as on Kairos.
    var isReadOnly: Bool {
        guard let path = try? program() else { return false }
        return access(path.parentPath, W_OK) != 0 && errno == EROFS
    }

    /// The version that is installed.
    package func installed() throws(HostFailure) -> K3sVersion {
        guard let version = DatastoreMaintenance.version(of: try program()) else {
            throw HostFailure("\(k3s.program) does not report its version")
        }
        return version
    }

    /// Reads this machine's Node. K3s' kubelet reports the same version as `k3s --version`.
    func kubeletStatus() throws(HostFailure) -> KubeletStatus {
        let record = try HostRecord(in: directory)
        let control = k3s.api(record.role, interrupt: -1)
        let name = record.nodeName(in: directory)
        guard let node = try control.get(.nodes, name, as: KubernetesNode.self) else {
            throw HostFailure("the Node \(name) does not exist")
        }
        return KubeletStatus(
            version: printable(node.kubeletVersion.prefix(64)), isReady: node.isReady)
    }

    /// Installs the file. K3s keeps running from the previous binary until it restarts.
    ///
    /// - Parameter hash: the SHA-256 that the file must have.
    /// - Returns: the version that is installed now.
    package func replace(with path: String, hash: Bytes32) throws(HostFailure) -> K3sVersion {
        let program = try program()
        // Checked first, because a completed rollback has replaced its own source, k3s.previous.
        if try TrustedExecutable.hash(ofInstalled: program) == hash { return try installed() }
        return try withVerifiedCopy(of: path, expecting: hash) { copy throws(HostFailure) in
            let previous = program + ".previous"
            removeFile(previous)
            guard link(program, previous) == 0 else {
                throw HostFailure("link \(previous): \(errnoText(errno))")
            }
            SystemFile.copyLabel(from: program, to: copy)
            try move(copy, to: program)
        }.version
    }

    /// Puts the binary back that ``replace(with:hash:)`` kept.
    package func revert(to version: K3sVersion) throws(HostFailure) {
        let program = try program()
        guard DatastoreMaintenance.version(of: program) != version else { return }
        let previous = program + ".previous"
        guard DatastoreMaintenance.version(of: previous) == version else {
            throw HostFailure("\(previous) is not the binary that the upgrade replaced")
        }
        try move(previous, to: program)
    }

    /// Why the installed K3s cannot start, as after an upgrade of the system image.
    package var obstacleToStart: K3sPrecondition.Obstacle? {
        let host = host
        // Running the binary takes long, and most machines meet every precondition.
        guard K3sPrecondition.mayHaveObstacle(host), let version = try? installed() else {
            return nil
        }
        return K3sPrecondition.obstacle(to: version, after: nil, on: host)
    }

    private func withVerifiedCopy(
        of path: String, expecting expected: Bytes32?,
        _ body: (_ copy: String) throws(HostFailure) -> Void
    ) throws(HostFailure) -> (version: K3sVersion, hash: Bytes32) {
        let parent = try program().parentPath
        return try K3sUpgrade.staging.withLock {
            _ throws(HostFailure) -> (version: K3sVersion, hash: Bytes32) in
            removeStagingDirectories(in: parent)
            defer { removeStagingDirectories(in: parent) }
            let source = try TrustedExecutable(path, policy: inputPolicy)
            let copy = try makeStagingDirectory(in: parent, for: source.size) + "/k3s"
            let hash = try source.copy(to: copy)
            guard hash == expected ?? hash else {
                throw HostFailure(
                    "\(path) differs from the file on the machine that started the upgrade")
            }
            guard let version = DatastoreMaintenance.version(of: copy) else {
                throw HostFailure("\(path) is not a K3s binary for this machine")
            }
            let host = host
            if K3sPrecondition.mayHaveObstacle(host),
                let obstacle = K3sPrecondition.obstacle(
                    to: version, after: try? installed(), on: host)
            {
                throw HostFailure("\(obstacle.cause); \(obstacle.fix)")
            }
            try body(copy)
            return (version, hash)
        }
    }

    private var host: K3sHost {
        var host = K3sHost(configuration: k3s.operatorConfiguration)
        host.hasCgroupV1 = cgroups.isVersion1
        host.lacksCertificateSigning =
            (try? readFile(k3s.authority)).map { K3sServerCA($0).lacksCertificateSigning } ?? false
        func dropIns(_ directory: String?) -> [String] {
            guard let directory else { return [] }
            return directoryEntries(directory).filter { $0.hasSuffix(".conf") }.sorted()
                .map { "\(directory)/\($0)" }
        }
        let paths =
            dropIns(k3s.dataDirectory + "/agent/etc/kubelet.conf.d")
            + [host.flag("config", of: "kubelet-arg")].compactMap(\.self)
            + dropIns(host.flag("config-dir", of: "kubelet-arg"))
        host.kubeletFiles = paths.compactMap { try? readText($0) }
        return host
    }

    private func makeStagingDirectory(
        in parent: String, for size: Int
    ) throws(HostFailure) -> String {
        var template = Array("\(parent)/\(K3sUpgrade.stagingPrefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else {
            guard errno != EROFS else {
                throw HostFailure(
                    "\(parent) is read-only, as on Kairos, so upgrade K3s with the system image")
            }
            throw HostFailure("cannot write to \(parent): \(errnoText(errno))")
        }
        // The datastore may be on the same disk, and must not find it full.
        var space = statvfs()
        if statvfs(parent, &space) == 0, space.f_blocks > 0,
            Double(space.f_bfree) * Double(space.f_frsize) < Double(size)
        {
            throw HostFailure("\(parent) needs \((size >> 20) + 1) MiB of free space")
        }
        return String(decoding: template.dropLast().map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    private func removeStagingDirectories(in parent: String) {
        for name in directoryEntries(parent) where name.hasPrefix(K3sUpgrade.stagingPrefix) {
            let directory = "\(parent)/\(name)"
            var status = stat()
            guard lstat(directory, &status) == 0, status.st_mode & S_IFMT == S_IFDIR,
                status.st_uid == geteuid()
            else { continue }
            removeFile(directory + "/k3s")
            rmdir(directory)
        }
    }
}

extension ClusterExecutor {
    /// Stops the datastore gracefully. The coordinator restarts it within seconds.
    package func restart(reason: String) {
        yieldLeadership()
        stop(reason: reason)
    }
}
