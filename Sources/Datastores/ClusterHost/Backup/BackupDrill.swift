import ClusterModel
import Cryptography
import Glibc
import LinuxIO
import MeshBase
import Synchronization

/// The result of loading a backup's snapshot into a temporary etcd.
package struct LoadedSnapshot: Codable, Hashable, Sendable {
    /// `false` if only the snapshot's checksum and format were verified.
    package var isLoaded: Bool
    package var revision: Int?
    package var keys: Int?
    /// Why it was not loaded.
    package var reason: String?
    /// The volumes whose files a rebuild lacks; absent if there are none.
    package var localVolumes: [LocalVolume]?
}

/// Unpacks a backup and starts etcd on it, in a private directory that is deleted afterward. It
/// needs neither a node nor root, and etcd listens only on Unix sockets in that directory.
package struct BackupDrill: Sendable {
    private let parent: String
    private let searchPath: [String]
    /// Otherwise the snapshot is only unpacked and read.
    package var startsEtcd: Bool = true

    /// Deletes the directory once its input is closed, which also happens if this process is
    /// killed. An etcd that is still exiting may create a file during the first attempt.
    private static let cleanupScript: String = """
        trap '' INT TERM HUP QUIT; read -r line
        rm -rf -- "$0" || { sleep 1; rm -rf -- "$0"; }
        """

    /// - Parameters:
    ///   - parent: an absolute path, in which the private directory is created.
    ///   - searchPath: the directories in which to look for etcd's programs.
    package init(in parent: String, searchPath: [String]) {
        self.parent = parent
        self.searchPath = searchPath
    }

    /// Blocks until the snapshot is loaded or `isInterrupted` returns `true`. After an interruption
    /// the caller must exit, which stops etcd.
    package func load(_ backup: String, fileKey: SecretBytes, isInterrupted: () -> Bool)
        throws(HostFailure) -> LoadedSnapshot
    {
        let (directory, cleanup) = try makePrivateDirectory()
        let outcome = Outcome()
        startThread(named: "evpn-drill") {
            let result = Result { () throws(HostFailure) -> LoadedSnapshot in
                try load(backup, fileKey: fileKey, in: directory)
            }
            outcome.result.withLock { $0 = result }
        }
        while outcome.result.withLock({ $0 == nil }), !isInterrupted() { usleep(20_000) }
        _ = cleanup.release()
        guard !fileExists(directory) else {
            throw HostFailure("cannot delete \(directory), which holds the cluster's secrets")
        }
        guard let result = outcome.result.withLock({ $0 }) else { throw HostFailure("interrupted") }
        return try result.get()
    }

    private final class Outcome: Sendable {
        let result: Mutex<Result<LoadedSnapshot, HostFailure>?> = Mutex(nil)
    }

    private func makePrivateDirectory() throws(HostFailure) -> (String, CleanupGuard) {
        let directory =
            "\(parent)/edgevpn-drill-\(Array(SystemRandom.bytes32().bytes.prefix(8)).hex)"
        guard mkdir(directory, 0o700) == 0 else {
            throw HostFailure("mkdir \(directory): \(errnoText(errno))")
        }
        do throws(SystemCallError) {
            let command = [locateProgram("sh") ?? "/bin/sh", "-c", Self.cleanupScript, directory]
            return (directory, try CleanupGuard(command, lockPath: directory + "/lock"))
        } catch {
            removeTree(directory)
            throw HostFailure("cannot \(error)")
        }
    }

    private func load(_ backup: String, fileKey: SecretBytes, in directory: String)
        throws(HostFailure) -> LoadedSnapshot
    {
        let seed = BackupSeed(beside: directory + "/cluster")
        try makeDirectory(seed.path)
        try seed.unpack(backup, fileKey: fileKey)
        do throws(HostFailure) {
            try SnapshotFile(path: seed.snapshot).verifyFormat()
        } catch {
            throw HostFailure(error.description.replacing(seed.snapshot, with: "the snapshot"))
        }
        let volumes = KubernetesSnapshot(path: seed.snapshot).localVolumes
        var result = LoadedSnapshot(isLoaded: false, localVolumes: volumes.isEmpty ? nil : volumes)
        guard startsEtcd else { return result }
        let workspace: EtcdWorkspace
        do throws(HostFailure) {
            workspace = try EtcdWorkspace(directory: directory) {
                ChildCommand.find($0, in: searchPath)
            }
        } catch {
            result.reason = error.description
            return result
        }
        (result.revision, result.keys) = try workspace.countKeys(in: seed.snapshot)
        result.isLoaded = true
        return result
    }
}
