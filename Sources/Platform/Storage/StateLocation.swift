import MeshBase

/// The path of the state directory, and whether it may be created.
package struct StateLocation: Hashable, Sendable {
    /// An absolute path without a trailing slash.
    package let path: String
    /// The marker file that refers to this directory. While the marker exists, the directory is
    /// never created, so that a disk that is mounted late does not cost the machine its identity.
    package let marker: String?

    package init(path: String, marker: String? = nil) {
        self.path = path
        self.marker = marker
    }

    /// Whether the path exists.
    package func exists(fileSystem: any FileSystem = LinuxFileSystem()) throws(StorageError)
        -> Bool
    {
        try fileSystem.lookUp(path) != nil
    }

    /// Marker files that exist once this machine is enrolled. The first line may specify the state
    /// directory; the default is ``persistentPath``.
    package static let markers = ["/oem/.edgevpn-enrolled", "/etc/edgevpn/enrolled"]
    /// The state directory on systems with a read-only root and a persistent /usr/local.
    package static let persistentPath = "/usr/local/.edgevpn"
    package static let defaultStatePath = "/var/lib/edgevpn"
    /// The subdirectory of the user's state directory, for a node that does not run as root.
    static let userFolder = "edgevpn"

    /// Finds the state directory. In order of precedence, it is `chosen`, the path in a marker,
    /// ``persistentPath`` if /usr/local is a mount point, or ``defaultStatePath``. A non-root user gets a
    /// directory under `userState` instead, unless that user owns the default one.
    ///
    /// Creates nothing. A marker also protects `chosen` if it refers to the same directory.
    package static func find(
        chosen: String?, userState: String? = LinuxFileSystem.userState,
        fileSystem: any FileSystem = LinuxFileSystem()
    ) throws(StorageError) -> StateLocation {
        let marked = try promise(fileSystem)
        if let chosen {
            let path = trimmed(chosen)
            return StateLocation(
                path: path, marker: marked?.path == path ? marked?.marker : nil)
        }
        if let marked { return marked }
        let isMount = try wrapping { () throws(FileSystemError) in
            guard let local = try fileSystem.status(of: "/usr/local"), local.kind == .directory,
                let above = try fileSystem.status(of: "/usr")
            else { return false }
            return local.device != above.device
        }
        let usual = isMount ? persistentPath : defaultStatePath
        if fileSystem.effectiveUser != 0, let userState,
            try fileSystem.lookUp(usual)?.owner != fileSystem.effectiveUser
        {
            return StateLocation(path: "\(trimmed(userState))/\(userFolder)")
        }
        return StateLocation(path: usual)
    }

    private static func promise(_ fileSystem: any FileSystem) throws(StorageError)
        -> StateLocation?
    {
        for marker in markers {
            guard let status = try fileSystem.lookUp(marker) else { continue }
            // Fail safe: a marker of any file type prevents creation.
            guard status.kind == .file else {
                return StateLocation(path: persistentPath, marker: marker)
            }
            let text = try wrapping { () throws(FileSystemError) in
                let handle = try fileSystem.open(marker, .read)
                defer { fileSystem.close(handle) }
                return try fileSystem.read(handle, at: 0, count: 4096)
            }
            let line = String(decoding: text.prefix { $0 != 10 && $0 != 13 }, as: UTF8.self)
            let path = line.hasPrefix("/") ? trimmed(line) : persistentPath
            return StateLocation(path: path, marker: marker)
        }
        return nil
    }
}

private func trimmed(_ path: String) -> String {
    var path = path
    while path.count > 1, path.hasSuffix("/") || path.hasSuffix(" ") { path.removeLast() }
    return path
}

/// Returns the parent directory. The parent of `/` is `/`.
func parent(of path: String) -> String {
    path.parentPath == "." ? "/" : path.parentPath
}
