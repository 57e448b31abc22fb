import MeshBase

/// Replaces the identity in a state directory that turned out to be a copy of a running machine's.
///
/// 1. ``mark(cloneHostname:in:)`` creates the directory `copied.pending`. While it exists, no node
///    starts with this identity.
/// 2. ``moveAside(in:)`` renames the identity's files into it, and then renames it to `copied`.
///
/// Nothing is deleted, and the next start completes a step that a crash interrupted.
package enum CopiedState {
    private static let pendingName = "copied.pending"
    private static let hostnamesName = "taken-hostnames"
    /// The maximum number of hostnames kept. Each copy of a copy adds one.
    private static let hostnameLimit = 8

    /// The files that belong to an identity. Settings and member addresses are kept, so that the
    /// new identity can find the mesh. The keys are moved last, so that new keys are never used
    /// with old records.
    private static let identityFiles = [
        "cluster", "founding", "founding.amnesiac", "leases", "leases.amnesiac", "voters", "ledger",
        "timestamp", "membership.copy", "membership", "identity.copy", IdentityFile.name,
    ]

    /// Whether the directory at `location` has ever been marked. It is not opened or locked.
    package static func wasMarked(
        at location: StateLocation, fileSystem: any FileSystem = LinuxFileSystem()
    ) -> Bool {
        [pendingName, hostnamesName].contains {
            (try? fileSystem.status(of: "\(location.path)/\($0)")) != nil
        }
    }

    /// Records that the identity belongs to another machine, which uses `cloneHostname`.
    package static func mark(cloneHostname: String, in directory: StateDirectory)
        throws(StorageError)
    {
        let names = (takenHostnames(in: directory) + [cloneHostname]).suffix(hostnameLimit)
        try hostnamesFile(directory).store(Array(names.joined(separator: "\n").utf8))
        guard try !isPending(in: directory) else { return }
        try wrapping { () throws(FileSystemError) in
            try directory.fileSystem.makeDirectory(directory.path(of: pendingName), mode: 0o700)
            try directory.fileSystem.synchronizeDirectory(directory.path)
        }
    }

    /// Whether the directory is marked and its identity is not moved aside yet.
    package static func isPending(in directory: StateDirectory) throws(StorageError) -> Bool {
        try directory.holds(pendingName)
    }

    /// The hostnames of the machines that this one was copied from.
    package static func takenHostnames(in directory: StateDirectory) -> [String] {
        let bytes = (try? hostnamesFile(directory).load())?.payload ?? []
        return String(decoding: bytes, as: UTF8.self).split(separator: "\n").map(String.init)
    }

    /// Returns the hostname that a copy uses instead of one of ``takenHostnames(in:)``.
    package static func substitute(for hostname: String, node: NodeID) -> String {
        "\(hostname.prefix(58))-\(node.short.prefix(4))"
    }

    /// Moves the identity of a marked directory aside. Its datastore must have stopped.
    ///
    /// - Returns: the path of the directory that holds the files now.
    package static func moveAside(in directory: StateDirectory) throws(StorageError) -> String {
        var present: [String] = []
        for name in identityFiles {
            // `edgevpn-swift id` may have generated new keys after an interrupted attempt.
            if try directory.holds(name), try !directory.holds("\(pendingName)/\(name)") {
                present.append(name)
            }
        }
        var backupName = "copied"
        var attempt = 1
        while try directory.holds(backupName) {
            attempt += 1
            backupName = "copied-\(attempt)"
        }
        let (pending, backup) = (directory.path(of: pendingName), directory.path(of: backupName))
        let fileSystem = directory.fileSystem
        try wrapping { () throws(FileSystemError) in
            for name in present {
                try fileSystem.rename(directory.path(of: name), to: "\(pending)/\(name)")
                try fileSystem.synchronizeDirectory(pending)
                try fileSystem.synchronizeDirectory(directory.path)
            }
            try fileSystem.rename(pending, to: backup)
            try fileSystem.synchronizeDirectory(directory.path)
        }
        return backup
    }

    private static func hostnamesFile(_ directory: StateDirectory) -> AtomicFile {
        AtomicFile(
            name: hostnamesName, kind: FileKind(tag: "EVth", version: 1), limit: 2_048,
            in: directory)
    }
}
