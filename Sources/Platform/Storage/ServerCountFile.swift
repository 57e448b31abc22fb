import MeshBase

extension StateDirectory {
    /// Whether a file with this name exists.
    package func holds(_ name: String) throws(StorageError) -> Bool {
        try fileSystem.lookUp(path(of: name)) != nil
    }
}

/// The `servers` file: the server count given to `token new`, for the cluster that this machine
/// bootstraps.
///
///     16   mesh id
///     1    count
package enum ServerCountFile {
    private static func file(_ directory: StateDirectory) -> AtomicFile {
        AtomicFile(
            name: "servers", kind: FileKind(tag: "EVsv", version: 1), limit: 32, in: directory)
    }

    package static func store(_ count: Int, meshID: [UInt8], in directory: StateDirectory)
        throws(StorageError)
    {
        try file(directory).store(meshID + [UInt8(clamping: count)])
    }

    /// Returns `nil` if no count is stored for this mesh.
    package static func load(meshID: [UInt8], in directory: StateDirectory) throws(StorageError)
        -> Int?
    {
        guard let payload = try file(directory).load()?.payload, payload.count == 17,
            Array(payload.prefix(16)) == meshID
        else { return nil }
        return Int(payload[16])
    }
}
