/// Frees a state directory for another mesh, by moving what belongs to the current one into a
/// subdirectory. The directory itself stays, because it may be a mount point or have a marker.
package enum PreviousMesh {
    private static let name = "previous-mesh"

    /// The operator's choices, which do not depend on the mesh.
    private static let kept: Set<StateFile> = [.options, .optionHistory, .defaults, .port, .lock]

    /// Whether the directory holds the state of a mesh. It is not opened or locked.
    package static func exists(
        at location: StateLocation, fileSystem: any FileSystem = LinuxFileSystem()
    ) throws(StorageError) -> Bool {
        for name in names(of: .membership) {
            if try fileSystem.lookUp("\(location.path)/\(name)") != nil { return true }
        }
        return false
    }

    /// Moves the files. The certificate goes last, so that an interrupted move still rejects the new
    /// token, and is completed by the next call.
    ///
    /// - Parameter others: the names of further entries that belong to the mesh.
    /// - Returns: the path of the subdirectory.
    package static func moveAside(in directory: StateDirectory, others: [String])
        throws(StorageError) -> String
    {
        var (backup, number) = (name, 1)
        while try exists(
            at: StateLocation(path: directory.path(of: backup)), fileSystem: directory.fileSystem)
        {
            number += 1
            backup = "\(name)-\(number)"
        }
        let files = StateFile.allCases.filter { !kept.contains($0) && $0 != .membership }
        let (fileSystem, target) = (directory.fileSystem, directory.path(of: backup))
        for group in [others + files.flatMap(names), names(of: .membership)] {
            try wrapping { () throws(FileSystemError) in
                if try fileSystem.status(of: target) == nil {
                    try fileSystem.makeDirectory(target, mode: 0o700)
                }
                for name in group where try fileSystem.status(of: directory.path(of: name)) != nil {
                    try fileSystem.rename(directory.path(of: name), to: "\(target)/\(name)")
                }
                try fileSystem.synchronizeDirectory(target)
                try fileSystem.synchronizeDirectory(directory.path)
            }
        }
        return target
    }

    private static func names(of file: StateFile) -> [String] {
        [file.rawValue + StateFile.copySuffix, file.rawValue]
    }
}
