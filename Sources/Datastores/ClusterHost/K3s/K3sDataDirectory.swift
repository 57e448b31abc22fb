import Glibc

/// Moves a cluster's data out of K3s' data directory, and keeps the files that the operator put there:
/// containerd templates, kubelet drop-ins, images, manifests, an audit policy and so on.
package struct K3sDataDirectory {
    let path: String

    package init(path: String) { self.path = path }

    /// What ties a directory to one cluster (K3s v1.34: pkg/daemons/control/deps/deps.go,
    /// pkg/agent/config/config.go). Everything else is kept. `*` matches the start of a name.
    private static let clusterFiles = [
        "server": ["db", "tls", "cred", "token", "node-token", "agent-token", "kine.sock"],
        "agent": [
            "containerd", "cri-dockerd", "kubelet", "node-password.txt", "*.crt", "*.key",
            "*.kubeconfig", "etc/*-load-balancer.json", "etc/cni", "etc/flannel",
            "etc/containerd/config.toml",
        ],
    ]

    /// Renames `server` and `agent` with `suffix`, and moves the operator's files back. After a crash,
    /// the next call continues.
    ///
    /// - Parameter keepsImages: whether containerd's data stays, with images that only it may have.
    package func moveClusterDataAside(suffix: String, keepsImages: Bool = false) throws(HostFailure)
    {
        for (name, all) in Self.clusterFiles.sorted(by: { $0.key > $1.key }) {
            let patterns = all.filter { !keepsImages || $0 != "containerd" }
            let directory = path + "/" + name
            let staging = directory + ".fencing"
            if !fileExists(staging) {
                guard fileExists(directory) else { continue }
                try move(directory, to: staging)
            }
            try moveBack(from: staging, to: directory, except: patterns)
            try move(staging, to: unusedPath(directory + suffix))
        }
        // K3s skips the archives that this file lists as imported, but containerd is empty now
        // (pkg/agent/containerd/watcher.go). An empty file keeps the cache enabled.
        _ = truncate(path + "/agent/images/.cache.json", 0)
    }

    private func moveBack(
        from source: String, to target: String, except patterns: [String]
    ) throws(HostFailure) {
        for name in directoryEntries(source) {
            let isClusterFile = patterns.contains {
                $0.hasPrefix("*") ? name.hasSuffix($0.dropFirst()) : name == $0
            }
            guard !isClusterFile else { continue }
            let (old, new) = (source + "/" + name, target + "/" + name)
            let inner = patterns.filter { $0.hasPrefix(name + "/") }
                .map { String($0.drop { $0 != "/" }.dropFirst()) }
            try makeDirectory(target)
            if !inner.isEmpty, isDirectory(old) {
                try moveBack(from: old, to: new, except: inner)
            } else if rename(old, new) != 0 {
                // A mount point cannot be renamed, and neither can a file on another file system.
                try copyRecursively(old, to: target)
            }
        }
    }

    /// Moves what ``moveClusterDataAside(suffix:keepsImages:)`` left in `source` back to `target`, and
    /// replaces nothing. After a crash, the next call continues.
    func restore(from source: String, to target: String) throws(HostFailure) {
        for name in directoryEntries(source) {
            let (old, new) = (source + "/" + name, target + "/" + name)
            var status = stat()
            try makeDirectory(target)
            if lstat(new, &status) == 0 {
                if isDirectory(old), isDirectory(new) { try restore(from: old, to: new) }
            } else if (try? move(old, to: new)) == nil {
                // A mount point cannot be renamed.
                removeTree(new + ".new")
                try copyRecursively(old, to: new + ".new")
                try move(new + ".new", to: new)
            }
        }
        // Fails harmlessly if anything is left.
        rmdir(source)
    }

    /// A symbolic link is not followed.
    private func isDirectory(_ path: String) -> Bool {
        var status = stat()
        return lstat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFDIR
    }
}
