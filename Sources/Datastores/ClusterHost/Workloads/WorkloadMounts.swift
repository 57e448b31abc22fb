import CProcess
import Glibc
import LinuxIO
import Synchronization

/// The mounts of stopped pods: volumes, root file systems and network namespaces.
struct WorkloadMounts: Sendable {
    /// Mounts below these directories belong to pods. A mount on the directory itself does not.
    let roots: [String]
    /// The pods' network namespaces. Other runtimes mount theirs in the same directory.
    let networkNamespaces: Set<String>

    private final class Outcome: Sendable {
        let problems = Mutex<[String]?>(nil)
    }

    /// Detaches the mounts, and gives up after a minute: the server of a volume may have been a pod.
    ///
    /// - Returns: a message for each mount that is left.
    func unmount() -> [String] {
        let outcome = Outcome()
        startThread(named: "evpn-unmount") {
            let problems = unmountAll()
            outcome.problems.withLock { $0 = problems }
        }
        for _ in 0..<1200 {
            if let problems = outcome.problems.withLock({ $0 }) { return problems }
            usleep(50_000)
        }
        return ["a pod's volume does not respond and is still mounted; reboot this machine"]
    }

    private func unmountAll() -> [String] {
        let mounts = podMounts()
        // A volume may be a recursive bind mount of a host directory. Unless it is made private,
        // unmounting what is below it also unmounts the host's originals.
        for parent in mounts where mounts.contains(where: { $0.path.hasPrefix(parent.path + "/") })
        {
            guard cprocess_make_mount_private(parent.path) == 0 else {
                return ["cannot make \(parent.path) private: \(errnoText(errno))"]
            }
        }
        for mount in mounts.reversed() {
            let isDetached = cprocess_detach_mount(mount.path) == 0
            if isDetached, networkNamespaces.contains(mount.source) { removeFile(mount.path) }
        }
        return podMounts().map { "cannot unmount \($0.path)" }
    }

    private func podMounts() -> [Mount] {
        let prefixes = roots.compactMap(SystemFile.realPath).map { $0 + "/" }
        return Mount.all.filter {
            networkNamespaces.contains($0.source) || prefixes.contains(where: $0.path.hasPrefix)
        }
    }
}
